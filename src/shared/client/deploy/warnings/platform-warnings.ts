/** Compose's `platform` is ignored, which matters only on a node of another platform (MNG74). */
import { architectureName } from '../../../model/nodes/node-fit.ts';
import type { Draft } from '../draft.ts';

export function platformWarnings({ desired, current }: Draft): readonly string[] {
  const ofNodes = current.nodes.flatMap(({ description }) => description?.platform ?? []);
  const names = desired.services.flatMap(({ annotations: { name } }) => {
    const written = desired.composeOnly?.[name]?.platform;
    if (written === undefined) return [];
    const [os, architecture = ''] = (written.includes('/') ? written : `linux/${written}`).split(
      '/',
    );
    const fits = ofNodes.every(
      (node) =>
        node.os === '' ||
        (node.os === os && architectureName(node.architecture) === architectureName(architecture)),
    );
    return fits ? [] : name;
  });
  if (names.length === 0) return [];
  return [
    `"platform" is ignored (${names.join(', ')}): each node runs the image for its own platform; ` +
      'choose nodes with a constraint such as node.platform.arch == x86_64',
  ];
}
