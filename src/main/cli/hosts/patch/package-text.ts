/** What the plan of `cluster patch` says about a server's packages (PAT14). */
import type { Warning } from '../../../../shared/client/consequences/check.ts';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { PackageDetails } from './host.ts';

/** `5:28.5.1-1~debian.13` is 28.5.1. */
const upstreamOf = (version: string): string => version.replace(/^\d+:/, '').replace(/[-+~].*/, '');

/** Packages cannot be rolled back, so a new major version must not look like a bug fix. */
function engineText({ name, from, to }: PackageDetails['engines'][number]): string {
  const isRebuild = upstreamOf(from) === upstreamOf(to);
  return `${name} ${(isRebuild ? [from, to] : [from, to].map(upstreamOf)).join(' to ')}`;
}

/** @param reboots whether the server is due for a reboot */
export function packagesText(details: PackageDetails, reboots: boolean): string {
  const { packages, engines, keptBack } = details;
  const kept = keptBack.length > 0 ? `; ${keptBack.length} kept back` : '';
  if (!reboots) return kept === '' ? 'up to date' : `none${kept}`;
  if (packages.length === 0) return `installed, but not rebooted${kept}`;
  const notable = [
    ...(packages.some((name) => name.startsWith('linux-image-')) ? ['the kernel'] : []),
    ...engines.map(engineText),
  ];
  return `${packages.length}${notable.length > 0 ? `, with ${notable.join(' and ')}` : ''}${kept}`;
}

export function packageNotes(node: Node, details: PackageDetails): readonly Warning[] {
  const { keptBack, oldKernels } = details;
  const notes = [
    keptBack.length > 0 &&
      `apt keeps back ${keptBack.join(', ')} on ${nodeName(node)}, so the patch does not upgrade them. See "apt-mark showhold" and "apt-get --simulate dist-upgrade" there`,
    oldKernels.length > 0 &&
      `${nodeName(node)} has old kernels, which can fill /boot: ${oldKernels.join(', ')}. Remove them there with "apt-get autoremove"`,
  ];
  return notes.flatMap((note) => (note === false ? [] : { note }));
}
