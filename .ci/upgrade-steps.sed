# The changelog's upgrade steps, as far as they affect a program in the release's README, guides or examples.
# .ci/compatibility applies them to its copy of those files, with `sed -E`. Above each command, quote its step.
# If a sample fails and the changelog has no step for that, mend the code.

# "Issue the token of a backend that uses `/v1/messages` again"
s/^const BACKEND = editor\('backend'\)$/const BACKEND = sign({ sub: 'backend', write: ['yjs\/*'], sync_messages: true })/

# "Take a backup where you relied on the deleted text in an export or a download"
/^has_secret\(\) \{ sync-daemon export /,/^#> 0$/{/^#> 1$/d}

# "Give new documents names without empty, `.` or `..` segments"
s#'notes/\.\./c#'notes/..c#
