import ClusterModel
import HTTPTypes
import HighAvailability
import HummingbirdCore
import Logging
import NIOCore
import NIOSSL
import SystemServices

/// Connects the HTTP library to the request handler.
struct HTTPTransport: Sendable {
    var handler: RequestHandler
    var settings: @Sendable () -> RESTSettings
    var streams: OpenStreams
    var reports: ThreadTaskExecutor

    func respond(_ request: Request, _ writer: consuming ResponseWriter, _ channel: any Channel) async throws {
        // A connection whose next request has already arrived would otherwise keep the thread.
        await Task.yield()
        let settings = settings()
        let isTLS = settings.isTLS
        let path = request.head.path ?? "/"
        let parts = path.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let length = request.head.headerFields[.contentLength]
        // Answer "Expect: 100-continue", unless the body will be rejected anyway.
        if request.head.headerFields[.expect]?.lowercased() == "100-continue",
            Int(length ?? "") ?? 0 <= RequestHandler.maximumBody
        {
            try await writer.writeInformationalHead(HTTPResponse(status: .continue))
        }
        let body = BodyReader(request.body)
        let patience = settings.bodyTimeout
        func header(_ name: String) -> String? {
            request.head.headerFields.first { $0.name.canonicalName == name }.map {
                PercentEncoding.decodeQuery($0.value)
            }
        }
        let asked = RESTRequest(
            method: request.method.rawValue, path: parts.first.map(String.init) ?? "/",
            query: QueryItems(parts.count > 1 ? parts[1] : ""),
            authorization: request.head.headerFields[.authorization], contentLength: length.flatMap { Int($0) },
            hasContentLength: length != nil, clientAddress: channel.remoteAddress?.ipAddress, isTLS: isTLS,
            hasClientCertificate: {
                (try? await channel.nioSSL_peerCertificate().get()) ?? nil != nil
            },
            readBody: { limit throws(BodyProblem) in
                try await body.read(limit: limit, within: patience)
            },
            wantsFresh: request.head.headerFields[.cacheControl]?.lowercased().contains("no-cache") == true,
            certificateName: {
                (try? await channel.nioSSL_peerCertificate().get())?.recordedName
            }, operatorName: header("x-matriarch-operator"), reason: header("x-matriarch-reason"),
            serverAddress: channel.localAddress?.ipAddress)
        var answer = await withTaskExecutorPreference(RequestHandler.isReport(asked) ? reports : nil) {
            await handler.answer(asked)
        }
        var stream: PeerStream?
        if case .peerStream = answer.body {
            let client = channel.remoteAddress?.ipAddress ?? ""
            if let place = await streams.place(
                for: client, isMember: { await handler.isMember(client, orPartner: false) == true })
            {
                stream = PeerStream(control: handler.control, now: handler.now, place: place)
            } else {
                answer = .errorPage(503, "Too many streams")
            }
        }
        var fields = HTTPFields()
        fields[.date] = HTTPDate.text()
        fields[.server] = Self.serverName(settings.serverTokens)
        if let type = answer.contentType {
            fields[.contentType] = type
            // The answer may contain text from the request: a browser must not interpret it as another type.
            fields[.xContentTypeOptions] = "nosniff"
            for header in settings.httpExtraHeaders { Self.set(header, in: &fields) }
            if isTLS { for header in settings.httpsExtraHeaders { Self.set(header, in: &fields) } }
        }
        for header in answer.headers { Self.set(header, in: &fields) }
        if answer.endsConnection || request.head.headerFields[.connection] == "close" { fields[.connection] = "close" }
        let response = Self.response(answer, fields: fields, stream: stream, channel: channel)
        try await writer.write(response: response.head, body: response.body)
        guard answer.endsConnection else { return }
        // Discard the rest of the request for a moment, so that the client reads the answer before the connection
        // closes.
        _ = try? await body.read(limit: 4 * RequestHandler.maximumBody, within: .seconds(1))
        throw ConnectionEnds()
    }

    private struct ConnectionEnds: Error {}

    private static func response(
        _ answer: RESTAnswer, fields: HTTPFields, stream: PeerStream?, channel: any Channel
    ) -> Response {
        let status = HTTPResponse.Status(code: answer.status)
        switch answer.body {
        case .none: return Response(status: status, headers: fields)
        case .text(let text):
            return Response(status: status, headers: fields, body: ResponseBody(byteBuffer: ByteBuffer(string: text)))
        case .peerStream:
            return Response(
                status: status, headers: fields,
                body: ResponseBody { writer in
                    try await stream?.run(on: channel) { line in try await writer.write(ByteBuffer(string: line)) }
                    try await writer.finish(nil)
                })
        }
    }

    private static func set(_ header: (name: String, value: String), in fields: inout HTTPFields) {
        guard let name = HTTPField.Name(header.name) else { return }
        fields[name] = header.value
    }

    private static func serverName(_ tokens: RESTSettings.ServerTokens) -> String {
        switch tokens {
        case .original: "Matriarch/\(matriarchVersion)"
        case .minimal: "Patroni/\(advertisedVersion)"
        case .productOnly: "Patroni"
        }
    }
}

extension NIOSSLCertificate {
    private static let labels: [SSLCertificateNameType: String] = [
        .commonName: "CN=", .organization: "O=", .organizationalUnit: "OU=", .city: "L=", .state: "ST=", .country: "C=",
        .userId: "UID=", .emailAddress: "emailAddress=",
    ]

    /// The subject, with its most specific part first: `CN=ann,O=Example`. Without one, the alternative names.
    var recordedName: String? {
        // The library shows these only in this text.
        if subjectName.isEmpty { return description.dropLast().split(separator: ";").last.map(String.init) }
        return subjectName.reversed().map { part in
            (Self.labels[part.type] ?? "") + part.value.replacing("\\", with: "\\\\").replacing(",", with: "\\,")
        }.joined(separator: ",")
    }
}
