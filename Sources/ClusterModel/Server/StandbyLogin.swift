/// The name under which a standby logs in to its upstream: PostgreSQL's `application_name`.
///
/// PostgreSQL finds its synchronous standbys by this name alone. If several servers have it, it counts any of them, and a
/// server at another site may have the name of a member here. So members log in under a name that no other server has:
/// no member's name contains a slash.
public enum StandbyLogin {
    private static let memberMark = "/member"
    private static let standbyLeaderMark = "/standby_leader"
    /// PostgreSQL cuts off what is longer.
    private static let longest = 63

    /// The name for a leader that knows it. A member's name that is too long for the mark stays as it is.
    public static func member(_ name: String) -> String {
        name.utf8.count + memberMark.utf8.count <= longest ? name + memberMark : name
    }

    /// The name of a standby cluster's leader at the remote cluster.
    public static func standbyLeader(_ name: String, scope: String) -> String {
        cut(cut(name, longest - standbyLeaderMark.utf8.count) + standbyLeaderMark + "@" + scope, longest)
    }

    /// The name of the member that logs in under this name.
    public static func memberName(_ login: String) -> String {
        login.hasSuffix(memberMark) ? String(login.dropLast(memberMark.count)) : login
    }

    private static func cut(_ text: String, _ limit: Int) -> String {
        var length = 0
        return String(
            text.prefix { character in
                length += character.utf8.count
                return length <= limit
            })
    }
}
