# Makes the package.json in the root of the repository from that in js/, because npm installs a git URL from its root:
#   jq -f dist/npm/root-package.jq js/package.json > package.json
{
  "//": "For npm install from a git URL. dist/npm/root-package.jq writes this file.",
  name,
  version,
  description,
  license,
  private: true,
  engines,
  # js/package.json says that the files are ES modules. Here, that would apply to the whole repository.
  files: ["js/dist", "js/package.json", "LICENSE-*"],
  types: (.types | sub("^\\./"; "./js/")),
  exports: (.exports | walk(if type == "string" then sub("^\\./dist/"; "./js/dist/") else . end)),
  scripts: { prepare: "cd js && npm ci --include dev --no-audit --no-fund && npm run build" },
  dependencies,
  peerDependencies,
  peerDependenciesMeta
}
