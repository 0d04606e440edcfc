import Glibc
import PluginInterfaces
import SystemServices

/// The names in a directory, in no order; nil if there is no such directory.
func fileNames(in directory: String) throws(PluginFailure) -> [String]? {
    if let names = SystemFiles.names(in: directory) { return names }
    if errno == ENOENT { return nil }
    throw .file("read", directory)
}

func removeFile(_ path: String) throws(PluginFailure) {
    guard unlink(path) == 0 || errno == ENOENT else { throw .file("remove", path) }
}

/// The free space on the disk where a path is or would be; nil if it is not known.
func freeSpace(of path: String) -> UInt64? {
    var place = path
    var facts = statvfs()
    while statvfs(place, &facts) != 0 {
        guard errno == ENOENT, let slash = place.lastIndex(of: "/"), slash > place.startIndex else { return nil }
        place = String(place[..<slash])
    }
    let (free, isBeyond) = UInt64(facts.f_bavail).multipliedReportingOverflow(by: UInt64(facts.f_frsize))
    return isBeyond ? .max : free
}

/// Makes a directory that only this account can read.
///
/// - Parameter parent: nil: `TMPDIR`, or else `/tmp`.
func makeTemporaryDirectory(in parent: String? = nil) throws(PluginFailure) -> String {
    let parent = parent ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    var name = Array("\(parent)/matriarch-backup.XXXXXX".utf8CString)
    guard mkdtemp(&name) != nil else { throw .file("create a directory in", parent) }
    return String(decoding: name.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
}
