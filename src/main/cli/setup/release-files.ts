/** The files of this version's release, as `npm run build:packages` writes them. */
import manifest from '../../../../package.json' with { type: 'json' };
import { utf8Text } from '../../../shared/kit/text-encoding.ts';

export const ARCHITECTURES: readonly string[] = ['x64', 'arm64'];
export const CHECKSUMS = 'SHA256SUMS';

export const debianArch = (arch: string): string => (arch === 'x64' ? 'amd64' : arch);
export const debName = (arch: string): string =>
  `skein_${manifest.version}_${debianArch(arch)}.deb`;
export const archiveName = (arch: string): string =>
  `skein-${manifest.version}-linux-${arch}.tar.gz`;

/** Each file's checksum in the output of `sha256sum`. Other lines are ignored. @throws Error if it is not text */
export function checksumsIn(content: Uint8Array): ReadonlyMap<string, string> {
  const lines = utf8Text(content).matchAll(/^([\da-f]{64}) [ *]?(?:\.\/)?(\S+)[ \t]*$/gim);
  return new Map(lines.map(([, sum = '', name = '']) => [name, sum.toLowerCase()]));
}
