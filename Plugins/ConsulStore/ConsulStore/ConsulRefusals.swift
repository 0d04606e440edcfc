import PluginInterfaces

/// The meaning of Consul's error messages.
struct ConsulRefusals: Hashable, Sendable {
    var place: KeyPlace
    var registersService = false

    /// The policy that a token needs, for messages.
    var neededPolicy: String {
        "key_prefix \"\(place.root)\" { policy = \"write\" }, session_prefix \"\" { policy = \"write\" }"
            + (registersService ? ", service_prefix \"\" { policy = \"write\" }" : "")
    }

    func notAuthorized(_ purpose: String, _ text: String) -> StoreError {
        StoreError(
            .notAuthorized,
            "the token does not allow the agent to \(purpose) (\(text)): set consul.token to a token with \(neededPolicy) "
                + "(and key_prefix policy \"list\" if acl.enable_key_list_policy is on)")
    }

    /// Whether an error occurred before anything could be applied.
    static func isWithoutEffect(_ answer: ConsulAnswer) -> Bool {
        switch answer.status {
        case 400..<500: return true
        // Consul's own clients also retry after these errors, because nothing has changed.
        default:
            let text = String(decoding: answer.body.prefix(1000), as: UTF8.self)
            return isCutOff(answer) || text.containsInAnyCase("no path to datacenter")
                || text.containsInAnyCase("rate limit")
                || text.containsInAnyCase("invalid session ttl")
        }
    }

    /// Whether this agent reaches no server that could serve the request, so that another host may do better.
    static func isCutOff(_ answer: ConsulAnswer) -> Bool {
        guard answer.status >= 500 else { return false }
        let text = String(decoding: answer.body.prefix(1000), as: UTF8.self)
        return ["no known consul servers", "no cluster leader", "failed to get conn"].contains {
            text.containsInAnyCase($0)
        }
    }

    /// The error for a status other than 200.
    func error(_ answer: ConsulAnswer, _ purpose: String, at endpoint: ConsulEndpoint) -> StoreError {
        let text = answer.text
        let endpoint = answer.endpoint ?? endpoint
        if answer.status == 403 || answer.status == 401 || text.containsInAnyCase("permission denied")
            || text.containsInAnyCase("acl not found")
        {
            return notAuthorized(purpose, text)
        }
        if text.containsInAnyCase("no path to datacenter") {
            return StoreError(
                .misconfigured, "\(endpoint) cannot \(purpose): \(text); set consul.dc to an existing datacenter")
        }
        if text.containsInAnyCase("no known consul servers") {
            return StoreError(
                .unreachable, "\(endpoint) cannot \(purpose): this Consul agent cannot reach any server")
        }
        if text.containsInAnyCase("no cluster leader") {
            return StoreError(.unreachable, "\(endpoint) cannot \(purpose): Consul's servers have no leader")
        }
        if text.containsInAnyCase("http request to an https server") {
            return StoreError(
                .misconfigured,
                "\(endpoint) cannot \(purpose): it accepts only TLS on this port; set consul.scheme to https")
        }
        switch answer.status {
        case 413: return StoreError(.tooLarge, "\(endpoint) cannot \(purpose): \(text)")
        case 429, 500...: return StoreError(.unreachable, "\(endpoint) cannot \(purpose): \(text)")
        case 300..<500:
            return StoreError(
                .misconfigured,
                "\(endpoint) cannot \(purpose): status \(answer.status), \(text); check that this is Consul's HTTP API"
            )
        default: return malformed(purpose, at: endpoint)
        }
    }

    func malformed(_ purpose: String, at endpoint: ConsulEndpoint) -> StoreError {
        StoreError(
            .malformed,
            "\(endpoint) sent an invalid answer to the request to \(purpose); check that it is Consul")
    }
}
