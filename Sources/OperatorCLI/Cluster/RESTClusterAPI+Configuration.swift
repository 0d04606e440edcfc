import AgentConfiguration
import ClusterReports
import ConfigurationTree
import Glibc
import Logging
import PeerClient

extension RESTClusterAPI {
    /// For cron and containers, which may set no variable with the user's name.
    private static let account = getpwuid(geteuid()).map { String(cString: $0.pointee.pw_name) }

    init(_ configuration: ControlConfiguration) throws {
        let password = configuration.unreadPassword
        let keyPassword = configuration.unreadKeyPassword
        let readings = ConfigurationReading.readIfPossible([password, keyPassword].compactMap(\.self))
        func text(of secret: SourcedSecret?) -> String? { secret.flatMap { readings[$0]?.value?.value } }
        var settings = PeerClientSettings(
            username: configuration.username, password: configuration.password ?? text(of: password),
            certificatePath: configuration.certificateFile, keyPath: configuration.keyFile,
            keyPassword: configuration.keyPassword ?? text(of: keyPassword), caPath: configuration.caFile)
        settings = settings.forOperator(insecure: configuration.isInsecure)
        settings.operatorName =
            ["SUDO_USER", "USER", "LOGNAME"].compactMap(CommandEnvironment.current.nonEmptyVariable).first
            ?? Self.account
        settings.reason = configuration.reason
        // Commands print their own errors, so the client does not log.
        self.init(
            client: try PeerClient(settings: settings, logger: Logger(label: "ctl") { _ in SwiftLogNoOpLogHandler() }))
    }
}
