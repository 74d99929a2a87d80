// swift-tools-version: 6.0
// `build-package` and `build-xcframework` add the generated sources and the native library, without which this does not build.
import Foundation
import PackageDescription

let folder = Context.packageDirectory
let framework = "SyncDaemonC.xcframework"
let hasFramework = FileManager.default.fileExists(atPath: "\(folder)/\(framework)")

let library: Target = hasFramework ? .binaryTarget(name: "SyncDaemonC", path: framework) : .systemLibrary(name: "SyncDaemonC")

// A static library does not name what it needs. A shared one is found where the package is, or else beside the program.
let staticLinking: [LinkerSetting] = [.linkedFramework("Security"), .linkedLibrary("iconv")]
let sharedLinking: [LinkerSetting] = [
    .linkedLibrary("sync_daemon_ffi"),
    .unsafeFlags(["-L", "\(folder)/lib", "-Xlinker", "-rpath", "-Xlinker", "\(folder)/lib"]),
]

let package = Package(
    name: "SyncDaemon",
    platforms: [.iOS(.v16), .macOS(.v13)],
    products: [.library(name: "SyncDaemon", targets: ["SyncDaemon"])],
    targets: [
        .target(name: "SyncDaemon", dependencies: ["SyncDaemonFFI"]),
        .target(name: "SyncDaemonFFI", dependencies: ["SyncDaemonC"], linkerSettings: hasFramework ? staticLinking : sharedLinking),
        library,
    ],
    swiftLanguageModes: [.v6]
)
