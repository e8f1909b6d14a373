/** Whether a node has the runtime and the platform that a task asks for. */
import { FACTS } from './facts.ts';
import { type Plugin, RUNTIME_DEFAULT, RUNTIME_NONE } from './plugins.ts';

type Platform = { readonly os: string; readonly architecture: string };

/** @param wanted empty for any executor */
export function hasRuntime(plugins: readonly Plugin[] | undefined, wanted: string): boolean {
  const runtimes = (plugins ?? []).filter((plugin) => plugin.type === FACTS.runtime);
  if (wanted === '') return !runtimes.some(({ name }) => name === RUNTIME_NONE);
  if (runtimes.length === 0) return wanted === RUNTIME_DEFAULT;
  return runtimes.some(({ name }) => name === wanted);
}

export function hasPlatform(
  node: { readonly hasPlatform: boolean; readonly subject: Platform },
  { platforms }: { readonly platforms: readonly Platform[] },
): boolean {
  if (platforms.length === 0) return true;
  if (!node.hasPlatform) return false;
  const { os, architecture } = node.subject;
  return platforms.some(
    (wanted) =>
      (wanted.os === '' || wanted.os === os) &&
      (wanted.architecture === '' ||
        architectureName(wanted.architecture) === architectureName(architecture)),
  );
}

/** The one name under which two spellings of an architecture are compared. */
export function architectureName(architecture: string): string {
  if (architecture === 'x86_64') return 'amd64';
  return architecture === 'aarch64' ? 'arm64' : architecture;
}
