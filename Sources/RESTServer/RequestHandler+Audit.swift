import ClusterModel
import HighAvailability
import Logging

/// Who has changed what.
extension RequestHandler {
    /// Logs one line for a request that changes the cluster, or was refused. The body may have secrets, and is left out.
    ///
    /// - Parameter isAdmitted: whether the client has passed the access control. Only then is the line kept with the decisions.
    func audit(_ request: RESTRequest, _ answer: RESTAnswer, begunAt: WallTime, isAdmitted: Bool) async {
        var result: String?
        if case .text(let text) = answer.body, answer.contentType == "text/html" { result = text }
        let fields: [(name: String, value: String?)] = [
            ("request", "\(request.method) /\(request.firstSegment)"), ("user", isAdmitted ? access().user : nil),
            ("certificate", await request.certificateName()), ("operator", request.operatorName),
            ("client", request.clientAddress), ("reason", request.reason), ("result", result),
        ]
        let facts = fields.compactMap { name, value in
            value.map { Fact(name, .string(String(decoding: $0.utf8.prefix(300), as: UTF8.self).printable)) }
        }
        let decision = Decision(request: facts, status: answer.status, at: begunAt)
        // In quotes, so that a reason cannot pass for another field.
        let quoted = decision.facts.map { "\($0.name)=\($0.value.serialized())" }
        logger.notice("\(decision.text) [\(decision.rule)] \(quoted.joined(separator: " "))")
        if isAdmitted { control.keep(decision) }
    }
}
