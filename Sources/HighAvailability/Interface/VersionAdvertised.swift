import CVersion

/// The version that members report to each other: the release of Patroni whose contract is kept.
public let advertisedVersion = "4.1.6"

/// This program's own version.
public let matriarchVersion: String = MATRIARCH_VERSION
