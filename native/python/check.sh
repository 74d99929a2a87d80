# shellcheck shell=bash disable=SC2154
# The part of .ci/native for Python.

step "Python: the package, with its generated module"
need_python_tools
rm -rf "${out:?}"/*
cp -r native/python/{sync_daemon,pyproject.toml} "$out"
bash native/generate python "$library" "$out/sync_daemon/_ffi"
touch "$out/sync_daemon/_ffi/__init__.py"
ln -s "$library" "$out/sync_daemon/_ffi"

step "Python: ruff and mypy"
"$python_tools/ruff" check --no-cache native/python bench/python
"$python_tools/ruff" format --no-cache --check --quiet native/python
(cd "$out" && "$python_tools/mypy" --cache-dir=/dev/null sync_daemon "$root/native/python/example.py" "$root/bench/python")

step "Python: what the scenarios do not cover"
PYTHONPATH=$out "$python_tools/pytest" -q -p no:cacheprovider native/python/tests

printf '#!/usr/bin/env bash\nPYTHONPATH=%q exec %q %q\n' "$out" "$python_tools/python" "$root/native/python/tests/app.py" >"$out/app"
chmod +x "$out/app"
