// swift-tools-version: 6.0
// `check.sh` copies this package next to the unpacked archive, so that it depends on that as an app does.
import PackageDescription

let layer = Target.Dependency.product(name: "SyncDaemon", package: "sync-daemon-swift")

let package = Package(
    name: "Checks",
    platforms: [.macOS(.v13)],
    dependencies: [.package(path: "../sync-daemon-swift")],
    targets: [
        .executableTarget(name: "Example", dependencies: [layer]),
        .executableTarget(name: "ScenarioApp", dependencies: [layer]),
        .testTarget(name: "LayerTests", dependencies: [layer]),
    ]
)
