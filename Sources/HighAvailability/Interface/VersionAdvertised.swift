import CVersion

/// The version that members report to each other: the release of Patroni whose contract is kept.
public let advertisedVersion = "5.0.0"

/// This program's own version.
public let matriarchVersion: String = MATRIARCH_VERSION
