import ClusterModel
import SystemServices

/// `GET /ui`: the page, and what it asks for.
extension RequestHandler {
    /// Nothing but the page's own files, and no text that becomes markup.
    private static let policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "
        + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

    /// Unlike other reading, it is for those who may change the cluster, because it makes all members work.
    func page(_ request: RESTRequest) async -> RESTAnswer {
        guard servesPage() else { return .errorPage(404, "restapi.ui is off") }
        if let refusal = await access().refusal(of: request, isMember: isMember) { return refusal }
        func file(_ bytes: [UInt8], _ type: String) -> RESTAnswer {
            RESTAnswer(
                status: 200, contentType: "text/\(type);charset=utf-8",
                body: .text(String(decoding: bytes, as: UTF8.self)))
        }
        var answer: RESTAnswer
        switch request.path {
        case "/ui": answer = file(PackageResources.page_html, "html")
        case "/ui/page.css": answer = file(PackageResources.page_css, "css")
        case "/ui/page.js": answer = file(PackageResources.page_js, "javascript")
        case "/ui/now": answer = await document(.now)
        case "/ui/story": answer = await document(.story)
        case "/ui/what-if": answer = await document(.loss(of: request.query["lose"] ?? ""))
        case "/ui/":
            // Relative, because a proxy may serve the API below a path of its own.
            answer = .bare(302)
            answer.headers = [("Location", "../ui")]
        default: answer = .errorPage(404)
        }
        answer.headers += [
            ("Content-Security-Policy", Self.policy), ("Cache-Control", "no-store"), ("Referrer-Policy", "no-referrer"),
        ]
        return answer
    }

    private func document(_ question: PageQuestion) async -> RESTAnswer {
        let document = await withDeadline(.seconds(35)) { [control] in await control.answer(question) }
        guard let document else { return .json(["error": "the answer takes too long"], status: 503) }
        return .json(.object(document), status: document["error"] == nil ? 200 : 503)
    }
}

/// What the page wants to know about the whole cluster.
package enum PageQuestion: Hashable, Sendable {
    case now
    case story
    case loss(of: String)
}
