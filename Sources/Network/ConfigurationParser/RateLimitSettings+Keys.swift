import Gateway

extension RateLimitSettings {
    init(_ values: SettingValues) {
        self.init()
        for scope in Scope.allCases {
            let limit = Limit(
                requestCount: values.number("aviary.rateLimit.\(scope.rawValue).requests", 0...100_000_000) ?? 0,
                byteCount: values.number("aviary.rateLimit.\(scope.rawValue).bytes", 0...100_000_000_000) ?? 0)
            if limit.requestCount > 0 || limit.byteCount > 0 { limits[scope] = limit }
        }
    }
}
