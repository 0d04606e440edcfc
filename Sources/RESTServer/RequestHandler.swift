import ClusterModel
import HighAvailability
import Logging
import PluginInterfaces
import Synchronization
import SystemServices

/// Turns requests into answers. Independent of sockets.
///
/// The method and the first segment of the path select the endpoint. Any other path is a health check if the method is
/// safe, else an error.
struct RequestHandler: Sendable {
    /// The time limits of the parts of an answer.
    struct Patience: Sendable {
        var sample: Duration = .seconds(2)
        var view: Duration = .seconds(5)
        var journal: Duration = .seconds(4)
        var restart: Duration = .seconds(3600)
        var configuration: Duration = .seconds(30)
        var grant: Duration = .seconds(5)
        var reload: Duration = .seconds(30)
        var migration: Duration = .seconds(90)
        /// For switchovers, as with Patroni: twice `loop_wait`, at least 20 s.
        func handOver(_ status: AgentStatus) -> Duration {
            max(OperatorRequest.longestHandover + .seconds(10), status.loopWait * 2)
        }
    }

    static let maximumBody = 1 << 20

    var control: any AgentControl
    var access: @Sendable () -> AccessControl
    var logger: Logger
    var patience = Patience()
    var servesPage: @Sendable () -> Bool = { true }
    var certificateEnd: @Sendable () -> WallTime? = { nil }
    let journals = (whole: SharedWork<[JSONValue]>(), recent: SharedWork<[JSONValue]>())
    let refusals = RefusalAllowance()
    private let samples = SharedWork<PostgresSample?>()
    private let views = SharedWork<ClusterView?>()
    private let targets = TargetsDocument()
    private let members = MemberHosts { await ClientAddresses.addresses(of: $0, within: .seconds(2)) }
    var now: @Sendable () -> Instant = SystemClock.now
    var wallTime: @Sendable () -> WallTime = SystemClock.wallTime

    func answer(_ request: RESTRequest) async -> RESTAnswer {
        switch request.method {
        case "GET": await get(request)
        case "HEAD", "OPTIONS": .bare(health(request))
        default: await unsafeRequest(request)
        }
    }

    // MARK: Safe requests

    /// Whether the request asks for a document for which neither a load balancer nor another agent waits.
    static func isReport(_ request: RESTRequest) -> Bool {
        request.method == "GET" && reports.contains(request.firstSegment)
    }

    private static let reports: Set = [
        "cluster", "history", "config", "failsafe", "metrics", "store", "restore", "callbacks", "ui", "decisions",
        "targets",
    ]

    private func get(_ request: RESTRequest) async -> RESTAnswer {
        if DiagnosticEndpoints.contain(request.path), access().protectsDecisions,
            let refusal = await access().refusal(of: request, isMember: isMember)
        {
            return refusal
        }
        switch request.firstSegment {
        case "patroni": return await patroni(request)
        case "liveness": return .bare(HealthRules.isLive(status: control.status(), now: now()) ? 200 : 503)
        case "readiness":
            return .bare(HealthRules.isReady(query: request.query, status: control.status(), now: now()) ? 200 : 503)
        case "cluster":
            let status = control.status()
            // In failsafe mode the cached view is authoritative: no member can change the cluster.
            let mayBeOutdated = request.query["outdated"] == "true"
            let limit: Duration? = mayBeOutdated ? .seconds(status.storeSilentSince == nil ? 2 : 1) : nil
            guard let view = await view(within: limit) ?? (status.isFailsafeActive ? status.view : nil) else {
                guard mayBeOutdated else { return .errorPage(502) }
                return .json(await shown(ClusterDocument.outdated(status), to: request, masking: Mask.report))
            }
            var document = ClusterDocument.make(view: mayBeOutdated ? status.shown(view) : view, scope: status.scope)
            if status.isFailsafeActive { document["failsafe_mode_is_active"] = true }
            document = ClusterDocument.addingRefusal(of: status, to: document)
            return .json(await shown(document, to: request, masking: Mask.report))
        case "history":
            guard let view = await view() else { return .errorPage(502) }
            return .json(view.history?.storedValue() ?? [])
        case "config":
            guard let configuration = await view()?.configuration else { return .errorPage(502) }
            return .json(await shown(configuration, to: request, masking: Mask.configuration))
        case "failsafe":
            guard let failsafe = control.status().view?.failsafe else { return .errorPage(502) }
            let members = failsafe.sorted { $0.key < $1.key }.map { ($0.key, JSONValue.string($0.value)) }
            return .json(.object(JSONObject(members)))
        case "metrics":
            return .plain(
                MetricsDocument.make(
                    status: control.status(), callbacks: control.callbacks(), certificateEnd: certificateEnd(),
                    now: now()))
        case "targets":
            // After an error, Prometheus keeps the targets that it has. An empty list would end its alerts.
            let views = [await view(within: .seconds(2)), control.status().view].compactMap(\.self)
            return targets.make(views: views, scope: control.status().scope).map { .json($0) } ?? .errorPage(502)
        case "store" where request.path == "/store/migration":
            return .json(.object(MigrationReport.document(control.status())))
        case "restore":
            if let refusal = await access().refusal(of: request, isMember: isMember) { return refusal }
            guard let view = await view() else { return .errorPage(502) }
            return .json(RestoreEndpoint.document(control.status(), view))
        case "callbacks":
            let mayChange = await access().refusal(of: request, isMember: isMember) == nil
            let status = control.status()
            var document = control.callbacks().document(now: now(), showsOutput: mayChange)
            document["name"] = .string(status.name)
            document["scope"] = .string(status.scope)
            return .json(.object(document))
        case "ui": return await page(request)
        case "decisions":
            let kept = await keptDecisions(request.query["kept"])
            var document = decisions(request.query)
            document["kept"] = kept
            return .json(.object(document))
        case "peer" where request.path == "/peer/stream":
            return RESTAnswer(status: 200, contentType: "application/x-ndjson", body: .peerStream)
        default:
            let status = control.status()
            let now = now()
            return .json(
                await shown(MemberReport.document(status: status, now: now), to: request, masking: Mask.report),
                status: HealthRules.answer(path: request.path, query: request.query, status: status, now: now))
        }
    }

    /// The document, with its secrets masked unless the client may change the cluster.
    private func shown(_ document: JSONObject, to request: RESTRequest, masking mask: (JSONObject) -> JSONObject) async
        -> JSONValue
    {
        let masked = mask(document)
        if masked == document { return .object(document) }
        // Neither a load balancer nor an election waits for DNS.
        let resolves = Self.isReport(request) || request.query["details"] == "true"
        let refusal = await access().refusal(of: request) { [members, control] client, orPartner in
            await members.contains(client, control.status().view, orPartner: orPartner, resolves: resolves)
        }
        return .object(refusal == nil ? document : masked)
    }

    private func health(_ request: RESTRequest) -> Int {
        HealthRules.answer(path: request.path, query: request.query, status: control.status(), now: now())
    }

    /// Answers from memory if `SampleAge` allows it. Otherwise concurrent callers share one new sample of PostgreSQL.
    private func patroni(_ request: RESTRequest) async -> RESTAnswer {
        func document(_ status: AgentStatus) async -> RESTAnswer {
            var document = MemberReport.document(
                of: LiveStatus(status, now: now()), withSite: request.query["site"] == "true")
            if request.query["details"] == "true" {
                document["details"] = MemberDetails.document(status, callbacks: control.callbacks(), now: now())
            }
            return .json(await shown(document, to: request, masking: Mask.report))
        }
        var status = control.status()
        // The agent keeps asking a server that does not answer, so nothing is gained by waiting for it here.
        if status.isSampleOld || !request.wantsFresh && SampleAge.suffices(status, now: now()) {
            return await document(status)
        }
        let patience = patience.sample
        let askedAt = now()
        let fresh =
            await withDeadline(patience) { [control, samples] in
                await samples.result { await control.freshSample(within: patience) }
            } ?? nil
        status = control.status()
        // Never older than what the agent has seen in the meantime.
        if let fresh, fresh.takenAt >= status.sample?.takenAt ?? fresh.takenAt { status.sample = fresh }
        if fresh == nil, request.wantsFresh, let sample = status.sample, sample.takenAt < askedAt {
            // A member that asks for an election must not take an earlier position for the present one.
            status.isSampleOld = true
            if status.state == .running { status.state = .unknown }
        }
        return await document(status)
    }

    private func view(within limit: Duration? = nil) async -> ClusterView? {
        let patience = patience.view
        return await withDeadline(min(patience, limit ?? patience)) { [control, views] in
            await views.result { await control.freshView(within: patience) }
        } ?? nil
    }

    /// The recent decisions. `after` omits those that the caller already has; `limit` keeps only the newest.
    private func decisions(_ query: QueryItems) -> JSONObject {
        let status = control.status()
        var decisions = status.decisions[...]
        if let after = query["after"].flatMap(UInt64.init) { decisions = decisions.drop { $0.sequence <= after } }
        if let limit = query["limit"].flatMap(Int.init), limit >= 0 { decisions = decisions.suffix(limit) }
        return [
            "name": .string(status.name), "scope": .string(status.scope),
            "decisions": .array(decisions.map(\.json)), "now": MemberActivity.document(status, now: now()),
        ]
    }

    // MARK: Unsafe requests

    private func unsafeRequest(_ request: RESTRequest) async -> RESTAnswer {
        let segment = request.firstSegment
        let endpoint = "\(request.method) \(segment)"
        let begunAt = wallTime()
        let isFailsafe = ["POST failsafe", "POST turn-away", "POST wakeup"].contains(endpoint)
        switch endpoint {
        case "PATCH config", "PUT config", "POST switchover", "POST failover", "DELETE switchover", "POST restart",
            "DELETE restart", "POST reinitialize", "POST reload", "POST failsafe", "POST sigterm", "POST citus",
            "POST upgrade-agent", "DELETE reinitialize", "POST wakeup", "POST expired-backups",
            "PUT store", "POST store", "DELETE store", "POST turn-away", "DELETE slot-warning",
            "POST remove-member", "POST restore", "DELETE restore", "POST rolling-restart", "DELETE rolling-restart":
            if var refusal = await access().refusal(of: request, isFailsafe: isFailsafe, isMember: isMember) {
                await audit(request, refusal, begunAt: begunAt, isAdmitted: false)
                // Do not read the body of a rejected request.
                refusal.endsConnection = request.contentLength ?? 0 > 0 || !request.hasContentLength
                return refusal
            }
        case "POST mpp": break
        default:
            var answer = RESTAnswer.errorPage(501)
            answer.endsConnection = request.contentLength ?? 0 > 0
            return answer
        }
        let answer: RESTAnswer
        do throws(RESTFailure) {
            answer = try await act(endpoint, request)
        } catch {
            answer = error.answer
        }
        if !isFailsafe, segment != "mpp", segment != "citus" {
            await audit(request, answer, begunAt: begunAt, isAdmitted: true)
        }
        return answer
    }

    private func act(_ endpoint: String, _ request: RESTRequest) async throws(RESTFailure) -> RESTAnswer {
        switch endpoint {
        case "PATCH config":
            let body = try await body(of: request)
            // A demotion or a promotion of the site responds after its checks.
            let limit = body["standby_cluster"] == nil ? patience.configuration : patience.restart
            return await perform(.patchConfiguration(body), within: limit)
        case "PUT config":
            let body = try await body(of: request)
            let isSame =
                ClusterMode(configuration: body).isStandbyCluster
                == ClusterMode(view: control.status().view).isStandbyCluster
            return await perform(
                .replaceConfiguration(body), within: isSame ? patience.configuration : patience.restart)
        case "POST switchover", "POST failover":
            let body = try await body(of: request)
            let status = control.status()
            let wanted = try reading { () throws(BodyRefusal) in
                try OperatorBodies.handOver(
                    body, isFailover: endpoint == "POST failover", now: wallTime())
            }
            return await perform(wanted, within: patience.handOver(status))
        case "DELETE switchover": return await perform(.cancelSwitchover, within: patience.configuration)
        case "POST restart":
            let body = try await body(of: request, isOptional: true)
            let wanted = try reading { () throws(BodyRefusal) in
                try OperatorBodies.restart(body, now: wallTime())
            }
            return await perform(wanted, within: patience.restart)
        case "DELETE restart": return await perform(.cancelRestart, within: patience.configuration)
        case "POST rolling-restart":
            let body = try await body(of: request, isOptional: true)
            let wanted = try reading { () throws(BodyRefusal) in
                try OperatorBodies.rollingRestart(body, now: wallTime())
            }
            return await perform(wanted, within: patience.configuration)
        case "DELETE rolling-restart":
            return await perform(.cancelRollingRestart, within: patience.configuration)
        case "DELETE slot-warning":
            guard let slot = request.query["slot"], ReplicationSlot.isValid(slot) else {
                return .text("specify the name of a replication slot in the query parameter 'slot'", status: 400)
            }
            return await perform(.dismissSlotWarning(slot), within: patience.configuration)
        case "POST remove-member":
            guard let name = try await body(of: request)["name"]?.string else {
                return .text("specify the name of the member in 'name'", status: 400)
            }
            return await perform(.removeMember(name), within: patience.configuration)
        case "POST restore":
            let body = try await body(of: request)
            let wanted = try reading { () throws(BodyRefusal) in
                try RestoreEndpoint.request(body, member: control.status().name)
            }
            return await perform(wanted, within: patience.configuration)
        case "DELETE restore":
            let wanted = try reading { () throws(BodyRefusal) in try RestoreEndpoint.cancellation(request.query) }
            return await perform(wanted, within: patience.configuration)
        case "POST reinitialize":
            let body = try await body(of: request, isOptional: true)
            return await perform(OperatorBodies.reinitialize(body), within: patience.configuration)
        case "DELETE reinitialize": return await perform(.cancelReinitialization, within: patience.configuration)
        case "PUT store", "POST store", "DELETE store":
            guard request.path == "/store/migration" else { return .errorPage(404) }
            return await migrate(request, try await body(of: request))
        case "POST expired-backups":
            let isValid = ExpiredBackups(try await body(of: request)) != nil
            return isValid ? .text("recorded") : .text("specify the names of the backups in 'backups'", status: 400)
        case "POST reload": return await reload()
        case "POST upgrade-agent":
            let answer = await withDeadline(patience.reload) { [control] in await control.upgradeAgent() }
            return .text(answer?.text ?? "the new program is still being checked", status: answer?.code.rawValue ?? 503)
        case "POST sigterm": return .text("shutdown is not available on this system", status: 202)
        case "POST turn-away": return await turnAway(try await body(of: request))
        case "POST failsafe":
            guard control.status().isFailsafeOn else { return .errorPage(502, "failsafe_mode is not enabled") }
            return await failsafe(try await body(of: request))
        default:
            // The body of wakeup has no meaning, and mpp and citus are not supported.
            if endpoint == "POST wakeup" { control.wakeUp() }
            var answer = RESTAnswer.text("OK")
            answer.endsConnection = request.contentLength ?? 0 > 0 || !request.hasContentLength
            return answer
        }
    }

    private func perform(
        _ wanted: OperatorRequest, within: Duration
    ) async -> RESTAnswer {
        let answer = await withDeadline(within) { [control] in await control.perform(wanted) }
        guard let answer else {
            return .text(
                "\(wanted.name) status unknown after \(Int(within.seconds)) seconds; operation may still be in progress",
                status: 503)
        }
        if let document = answer.document {
            var result = RESTAnswer.json(document, status: answer.code.rawValue)
            result.changes = answer.changes
            return result
        }
        if answer.text.isEmpty, !answer.isSuccess { return .errorPage(answer.code.rawValue) }
        return .text(answer.text, status: answer.code.rawValue)
    }

    /// PUT prepares a member, POST starts the migration (leader only), DELETE forgets the new store. The body is never
    /// logged, because it may contain secrets.
    private func migrate(_ request: RESTRequest, _ body: JSONObject) async -> RESTAnswer {
        guard let id = body["id"]?.string, !id.isEmpty else { return .text("'id' is missing", status: 400) }
        if request.method == "POST" { return await perform(.migrate(id), within: patience.migration) }
        let isPreparing = request.method == "PUT"
        let answer = await withDeadline(patience.configuration) { [control] in
            if isPreparing { await control.prepareMigration(body) } else { await control.forgetMigration(id) }
        }
        guard let answer else { return .text("still running", status: 503) }
        return .text(answer.text, status: answer.code.rawValue)
    }

    private func reload() async -> RESTAnswer {
        let refused = await withDeadline(patience.reload) { [control] in await control.reload() }
        switch refused {
        case .some(.some(let text)): return .text(text, status: 422)
        case .some(.none), .none: return .text("reload scheduled", status: 202)
        }
    }

    // MARK: Parts

    /// The body as an object; empty if the body is optional and missing.
    private func body(of request: RESTRequest, isOptional: Bool = false) async throws(RESTFailure) -> JSONObject {
        guard request.hasContentLength else {
            if isOptional { return JSONObject() }
            throw RESTFailure(.errorPage(411), endsConnection: true)
        }
        guard let length = request.contentLength else { throw RESTFailure(.errorPage(400), endsConnection: true) }
        if length == 0, isOptional { return JSONObject() }
        guard length <= Self.maximumBody else { throw RESTFailure(.errorPage(413), endsConnection: true) }
        let bytes: [UInt8]
        do {
            bytes = try await request.readBody(Self.maximumBody)
        } catch {
            let code = [BodyProblem.tooLarge: 413, .slow: 408][error] ?? 400
            throw RESTFailure(.errorPage(code), endsConnection: true)
        }
        let object: JSONObject?
        do {
            object = try JSONValue.parse(bytes).object
        } catch {
            throw RESTFailure(.errorPage(400, "The body is not valid JSON: \(error)"))
        }
        guard let object else { throw RESTFailure(.errorPage(400, "The body is not a JSON object")) }
        guard !object.isEmpty || isOptional else { throw RESTFailure(.errorPage(400, "The body is empty")) }
        request.parsedBody.object.withLock { $0 = object }
        return object
    }

    private func reading(_ body: () throws(BodyRefusal) -> OperatorRequest) throws(RESTFailure) -> OperatorRequest {
        do {
            return try body()
        } catch {
            throw RESTFailure(.text(error.text, status: error.code))
        }
    }

    /// Whether an address belongs to a member; nil if unknown.
    @Sendable func isMember(_ client: String, orPartner: Bool) async -> Bool? {
        await members.contains(client, control.status().view, orPartner: orPartner)
    }
}

/// An answer that ends the processing of a request.
struct RESTFailure: Error {
    var answer: RESTAnswer

    init(_ answer: RESTAnswer, endsConnection: Bool = false) {
        self.answer = answer
        self.answer.endsConnection = endsConnection
    }
}
