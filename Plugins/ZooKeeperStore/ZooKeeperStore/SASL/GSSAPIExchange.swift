#if ZooKeeper
    import CKerberos
    import Glibc

    /// GSSAPI (RFC 4752) with a ticket that is at hand, so that no step waits for the KDC. The server has to prove itself too.
    ///
    /// `@unchecked` is sound because each step begins after the one before has ended, on one serial queue.
    final class GSSAPIExchange: SASLExchange, @unchecked Sendable {
        private enum Phase {
            case new, proving, negotiating, done
        }

        private let ticket: ServiceTicket
        private var phase = Phase.new
        private var credential: gss_cred_id_t?
        private var server: gss_name_t?
        private var context: gss_ctx_id_t?

        init(_ ticket: ServiceTicket) {
            self.ticket = ticket
        }

        deinit {
            var minor: OM_uint32 = 0
            if context != nil { gss_delete_sec_context(&minor, &context, nil) }
            gss_release_name(&minor, &server)
            gss_release_cred(&minor, &credential)
        }

        var refusal: String {
            "the server refused the ticket of \(ticket.client) for \(ticket.server); see its log for the reason. Check that it runs "
                + "as this principal, that its keytab has the newest key, and that its clock is right"
        }

        func step(_ challenge: [UInt8]) throws(LoginProblem) -> [UInt8]? {
            switch phase {
            case .new:
                try prepare()
                phase = .proving
                return try prove([])
            case .proving:
                guard !challenge.isEmpty else { throw .notOffered }
                return try prove(challenge)
            case .negotiating:
                let offer = try convert(challenge) { gss_unwrap($0, context, $1, $2, nil, nil) }
                guard offer.count == 4, offer[0] & 1 == 1 else {
                    throw LoginProblem("the server requires a security layer of SASL; use TLS instead (use_ssl)")
                }
                phase = .done
                // No security layer.
                return try convert([1, 0, 0, 0]) { gss_wrap($0, context, 0, 0, $1, nil, $2) }
            case .done: return nil
            }
        }

        private func prepare() throws(LoginProblem) {
            var minor: OM_uint32 = 0
            try check(gss_krb5_import_cred(&minor, ticket.cache, nil, nil, &credential), minor)
            let kind = gss_OID(mutating: GSS_KRB5_NT_PRINCIPAL_NAME)
            _ = try convert(Array(ticket.server.utf8)) { minor, name, _ in gss_import_name(minor, name, kind, &server) }
        }

        private func prove(_ challenge: [UInt8]) throws(LoginProblem) -> [UInt8] {
            let flags = OM_uint32(GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG)
            return try convert(challenge) { minor, input, output in
                let major = gss_init_sec_context(
                    minor, credential, &context, server, gss_mech_krb5, flags, 0, nil, input, nil, output, nil, nil)
                if major == 0 { phase = .negotiating }
                return major
            }
        }

        /// Calls a function that makes one token of another.
        private func convert(
            _ bytes: [UInt8], _ call: (UnsafeMutablePointer<OM_uint32>, gss_buffer_t, gss_buffer_t) -> OM_uint32
        ) throws(LoginProblem) -> [UInt8] {
            var bytes = bytes
            var minor: OM_uint32 = 0
            var output = gss_buffer_desc()
            defer { gss_release_buffer(&minor, &output) }
            let major = bytes.withUnsafeMutableBytes { raw in
                var input = gss_buffer_desc(length: raw.count, value: raw.baseAddress)
                return call(&minor, &input, &output)
            }
            try check(major, minor)
            return Array(UnsafeRawBufferPointer(start: output.value, count: output.length))
        }

        private func check(_ major: OM_uint32, _ minor: OM_uint32) throws(LoginProblem) {
            // The lower half only adds information.
            guard major >> 16 != 0 else { return }
            var ignored: OM_uint32 = 0
            var more: OM_uint32 = 0
            var text = gss_buffer_desc()
            gss_display_status(
                &ignored, minor == 0 ? major : minor, minor == 0 ? GSS_C_GSS_CODE : GSS_C_MECH_CODE, nil, &more, &text)
            defer { gss_release_buffer(&ignored, &text) }
            let why = String(decoding: UnsafeRawBufferPointer(start: text.value, count: text.length), as: UTF8.self)
            throw LoginProblem("the login as \(ticket.client) to \(ticket.server) failed: \(why)")
        }
    }
#endif
