/** Uploads Skein to a host, and installs it. */
import { createReadStream } from 'node:fs';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript, type ScriptOptions } from '../../cluster/ssh/script.ts';
import { APT_UPDATE, SHELL_FUNCTIONS } from './system-packages.ts';

export const BINARY_PATH = '/usr/local/bin/skein';
/** Named after the shell's process, because two commands may install at once. */
const NEW_BINARY = `${BINARY_PATH}.new.$$`;

export type Package = {
  readonly path: string;
  readonly kind: 'deb' | 'archive' | 'binary';
  readonly sha256: string;
  readonly bytes: number;
};

/** Runs `then` with the package in `$dir/upload`, if its checksum matches (SET2). */
function withUpload(
  address: SshAddress,
  { path, sha256 }: Package,
  then: string,
  options: Pick<ScriptOptions, 'action' | 'report'>,
): Promise<string> {
  const script = `${SHELL_FUNCTIONS}
umask 022
dir=$(mktemp -d /var/tmp/skein-upload.XXXXXX)
trap 'rm -rf "$dir" ${NEW_BINARY}' EXIT
trap 'exit 1' HUP PIPE TERM
cat > "$dir/upload"
sum=$(sha256sum < "$dir/upload")
[ "\${sum%% *}" = ${sha256} ] || fail 'the uploaded file has the wrong SHA-256 checksum; run the command again'
${then}`;
  return runScript(address, script, {
    ...options,
    asRoot: true,
    input: () => createReadStream(path),
  });
}

const UNPACK: Readonly<Record<Package['kind'], string>> = {
  deb: 'dpkg-deb -x "$dir/upload" "$dir/files"; binary=$dir/files/usr/bin/skein',
  archive: `tar -xzf "$dir/upload" --no-same-owner -C "$dir"
set -- "$dir"/skein-*/skein; binary=$1
[ -f "$binary" ] || fail 'the archive does not contain skein-VERSION-linux-ARCH/skein'`,
  binary: 'binary=$dir/upload',
};

/** Runs `then` with the package's binary in `$binary`, and installs nothing. */
export const stagePackage = (address: SshAddress, upload: Package, then: string): Promise<string> =>
  withUpload(address, upload, `${UNPACK[upload.kind]}\n${then}`, { action: 'upload Skein' });

/** The binary replaces the installed one only after it has run. A copy, unlike a move, gets the directory's SELinux label. */
const PLACE_BINARY = `mkdir -p /usr/local/bin
install -m 755 "$binary" ${NEW_BINARY}
said=$(${NEW_BINARY} --version 2>&1 </dev/null | head -n 1)
case $said in
  skein/*) mv ${NEW_BINARY} ${BINARY_PATH};;
  *'shared libraries'*) fail "the host lacks a library (docs/install.md): $said";;
  *) fail "the package is not a Skein binary for $(uname -m): $said";;
esac`;

const INSTALL_DEB = `mv "$dir/upload" "$dir/skein.deb"
chmod 755 "$dir"
[ "$(dpkg-deb --field "$dir/skein.deb" Package)" = skein ] || fail 'the file is not a Debian package of Skein'
${APT_UPDATE}
apt_get install --no-install-recommends --reinstall --allow-downgrades "$dir/skein.deb"`;

export async function installPackage(
  address: SshAddress,
  upload: Package,
  report?: (line: string) => void,
): Promise<void> {
  const script = upload.kind === 'deb' ? INSTALL_DEB : `${UNPACK[upload.kind]}\n${PLACE_BINARY}`;
  await withUpload(address, upload, script, { action: 'install Skein', report });
}
