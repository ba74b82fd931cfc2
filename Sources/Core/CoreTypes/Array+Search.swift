extension Array {
    /// The elements from the first one that `matches`, found by binary search. All later elements must match too.
    @inlinable
    package func sortedSuffix(where matches: (Element) -> Bool) -> ArraySlice<Element> {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if matches(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return self[low...]
    }
}
