import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { oldNodes } from './old-nodes.ts';

const { READY, UNKNOWN } = NodeStatusState;

function nodeOf(id: string, facts: Record<string, string>, state: NodeStatusState = READY): Node {
  const plugins = Object.entries(facts).map(([type, name]) => ({ type, name }));
  return Node.create({ id, status: { state }, description: { hostname: id, engine: { plugins } } });
}

test('[UPG12] a connected node or companion before 0.8 is a problem at once', async () => {
  const lab = new LeaderLab();
  await lab.write((tx) => {
    tx.nodes.create(nodeOf('current', { Runtime: 'docker', Skein: '0.8.0+aa' }));
    tx.nodes.create(nodeOf('old', { Runtime: 'docker', Skein: '0.7.0' }));
    tx.nodes.create(nodeOf('stopped', { Runtime: 'docker', Skein: '0.7.0' }, UNKNOWN));
    for (const id of ['engine', 'equipped', 'outdated']) tx.nodes.create(nodeOf(id, {}));
  });
  const { response } = SERVICES.Companions.ListCompanions;
  const companions = [
    { nodeId: 'equipped', version: '0.8.0' },
    { nodeId: 'outdated', version: '0.5.0' },
  ];
  const { found } = await oldNodes({
    store: lab.store,
    call: ({ write }) => write(response.encode(response.create({ companions }))),
  }).read();
  const lines = found.map(({ name, reason, command }) => `${name}: ${reason}: ${command}`);
  const [node = '', companion = '', ...others] = lines.toSorted();
  assert.match(node, /^old: runs Skein 0\.7\.0, .* no routes, network tables or volume jobs/);
  assert.match(companion, /^outdated: its companion runs Skein 0\.5\.0, .*node equip outdated$/);
  assert.deepEqual(others, []);
});
