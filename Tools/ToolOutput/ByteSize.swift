/// Formats a number of bytes with a binary unit, such as "1.5 MiB".
package func size(_ byteCount: some BinaryInteger) -> String {
    var (value, unit) = (Double(byteCount), 0)
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    while value >= 1_024, unit < units.count - 1 { (value, unit) = (value / 1_024, unit + 1) }
    let tenths = Int((value * 10).rounded())
    return unit == 0 || tenths >= 1_000
        ? "\(tenths / 10) \(units[unit])" : "\(tenths / 10).\(tenths % 10) \(units[unit])"
}
