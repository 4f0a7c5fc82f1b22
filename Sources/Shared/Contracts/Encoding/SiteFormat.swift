/// The version of what a cluster agrees on: the fields of its apps, reports and states, and the rules of its blocks.
///
/// A new field is one entry in its type's list of fields: ``ByteField/since(_:_:default:)``. A new rule is a
/// ``Feature``. Each value is written in the oldest format that can hold it, so what an earlier version has signed or
/// hashed keeps its bytes. Encodings in later formats than the first begin with a tag.
///
/// A new cluster has the newest format. In an upgrade, every device reports the newest format that it reads, and the
/// chain raises its format once all members read a later one. Until then it accepts no order with newer fields, so
/// devices can be upgraded one after the other.
public enum SiteFormat {
    /// The format of version 0.1, whose stored data still opens.
    public static let first: UInt32 = 1
    /// The format of the oldest release whose programs work together with this version.
    public static let oldestPeer: UInt32 = 5
    /// The newest format that this version reads and writes.
    public static let newest: UInt32 = 6

    /// The tag in front of later formats than the first.
    static let tag = "poise/format/"
    /// The label in ``Facts/labels`` with the newest format that a device reads. Without it, that is the first.
    public static let label = "poise.format"

    /// Whether a cluster in this format has the feature.
    public static func supports(_ feature: Feature, in format: UInt32) -> Bool { format >= feature.format }
}
