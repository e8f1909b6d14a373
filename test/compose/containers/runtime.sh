#!/bin/sh
# Stands in for runc. It discards what the engine asks for, so a container gets no command, variable, mount, device
# or privilege of its project. A container sleeps, a job ends at once, and a health check or hook succeeds.
set -eu
bundle='' process='' terminal=false previous=''
for word; do
  case $previous in
    --bundle) bundle=$word ;;
    --process) process=$word ;;
    --console-socket) terminal=true ;;
  esac
  previous=$word
done

# A project's stop signal and grace period would only cost time.
case "$*" in *' kill '*)
  words=$*
  exec /stand-in/real-runc ${words% *} KILL ;;
esac

process_of() {
  echo '{ "args": ["/busybox", "sleep", "'"$1"'"], "terminal": '$terminal', "cwd": "/",
    "user": { "uid": 65534, "gid": 65534 }, "capabilities": {}, "noNewPrivileges": true }'
}

[ -z "$process" ] || process_of 0 > "$process"
if [ -n "$bundle" ]; then
  if grep -q '"STAND_IN_ENDS=1"' "$bundle/config.json"; then seconds=0; else seconds=3600; fi
  cat > "$bundle/config.json" <<END
{
  "ociVersion": "1.0.2",
  "process": $(process_of $seconds),
  "root": { "path": "/stand-in/root", "readonly": true },
  "mounts": [
    { "destination": "/proc", "type": "proc", "source": "proc" },
    { "destination": "/dev", "type": "tmpfs", "source": "tmpfs" },
    { "destination": "/dev/pts", "type": "devpts", "source": "devpts", "options": ["newinstance", "ptmxmode=0666"] }
  ],
  "linux": {
    "cgroupsPath": "/docker/${bundle##*/}",
    "namespaces": [{ "type": "mount" }, { "type": "network" }, { "type": "pid" }, { "type": "ipc" }, { "type": "uts" }]
  }
}
END
fi
exec /stand-in/real-runc "$@"
