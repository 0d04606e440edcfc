import ClusterModel
import PluginInterfaces

/// The listing of the WAL.
extension ClusterDirectory {
    /// Nil if commands keep it.
    func archivedWAL() throws(PluginFailure) -> ArchivedWAL? {
        guard let path = wal else { return nil }
        var wal = ArchivedWAL()
        var names: [ArchivedName] = []
        for directory in try fileNames(in: path) ?? [] where directory.utf8.count == 16 {
            for name in try fileNames(in: "\(path)/\(directory)") ?? [] {
                if let name = ArchivedName(file: name), name.kind == .segment { names.append(name) }
            }
        }
        if let size = segmentSize(names, in: path) { wal.segments = names.compactMap { $0.segment(size: size) } }
        for name in try fileNames(in: path + "/history") ?? [] {
            guard let known = ArchivedName(file: name), known.kind == .history,
                let number = Hexadecimal.number(known.text.prefix(8)),
                let text = try read("\(path)/history/\(name)"),
                let history = TimelineAncestry(timeline: Timeline(number), text: text)
            else { continue }
            wal.histories[Timeline(number)] = history
        }
        return wal
    }

    /// All segments of a cluster have one size. A damaged one does not keep the others from being seen.
    func segmentSize(_ names: [ArchivedName], in path: String) -> UInt64? {
        for name in names.prefix(100) {
            let place = "\(path)/\(name.directory)/\(name.text)"
            let source = (try? ByteSource.any(place, keys: keys)) ?? nil
            if let bytes = try? source?.read(SegmentHeader.size), let header = SegmentHeader(bytes) {
                return header.segmentSize
            }
        }
        return nil
    }
}
