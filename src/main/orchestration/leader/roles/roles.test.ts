import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { LeaderLab } from '../testing/lab.ts';
import type { Member } from './core/plan.ts';
import { Roles } from './roles.ts';

const { MANAGER, WORKER } = NodeRole;

/** The leader is member 1 on node `a`; `b` and `c` are managers too, and `d` is a worker. */
class World {
  readonly lab = new LeaderLab();
  members: readonly Member[] = ['a', 'b', 'c'].map((nodeId, i) => ({
    raftId: BigInt(i + 1),
    nodeId,
  }));
  isQuorumSafe = true;
  /** What removals wait for. */
  answer: Promise<void> = Promise.resolve();
  /** How many removals fail first. */
  failures = 0;
  readonly done: string[] = [];

  async write(id: string, role: NodeRole, desiredRole: NodeRole): Promise<void> {
    await this.lab.write((tx) => {
      const node = tx.nodes.get(id);
      if (node === undefined) tx.nodes.create(Node.create({ id, role, spec: { desiredRole } }));
      else tx.nodes.update({ ...node, role, spec: { ...node.spec, desiredRole } });
    });
  }

  async lead(): Promise<void> {
    for (const id of ['a', 'b', 'c']) await this.write(id, MANAGER, MANAGER);
    await this.write('d', WORKER, WORKER);
    this.lab.lead((leading) => [
      new Roles(leading, {
        members: () => this.members,
        self: () => 1n,
        canRemove: () => this.isQuorumSafe,
        missing: () => ': managers not reached: c (h:1)',
        remove: async (raftId) => {
          await this.answer;
          if ((this.failures -= 1) >= 0) throw new Error('no answer');
          this.members = this.members.filter((member) => member.raftId !== raftId);
          this.done.push(`removed ${raftId}`);
        },
        handOver: async (signal) => {
          this.done.push('hands over');
          await once(signal, 'abort');
          this.done.push('is stopped');
          throw new Error('leads no more');
        },
      }),
    ]);
    await this.lab.pass(10);
  }

  roles(): string {
    return this.lab.store.view((view) =>
      [...view.nodes.all()]
        .map(({ id, role }) => `${id}${role}`)
        .toSorted()
        .join(' '),
    );
  }
}

describe('the roles of nodes', () => {
  test('[ROLE1] [ROLE6] are given to those that changed before this manager led, and after', async () => {
    const world = new World();
    await world.write('e', WORKER, MANAGER);
    await world.lead();
    assert.equal(world.roles(), 'a1 b1 c1 d0 e1');
    await world.write('d', WORKER, MANAGER);
    await world.lab.pass(10);
    assert.equal(world.roles(), 'a1 b1 c1 d1 e1');
    assert.deepEqual(world.done, []);
  });

  test('[ROLE2] [ROLE5] a member is removed before its node is a worker, however often it takes', async () => {
    const world = new World();
    await world.lead();
    world.failures = 2;
    await world.write('b', MANAGER, WORKER);
    await world.lab.pass(150);
    assert.equal(world.roles(), 'a1 b1 c1 d0');
    await world.lab.pass(1000);
    assert.equal(world.roles(), 'a1 b0 c1 d0');
    assert.deepEqual(world.done, ['removed 2']);
    assert.equal(world.lab.warnings.length, 2);
  });

  test('[ROLE5] a removal under way holds up no other node', async () => {
    const world = new World();
    await world.lead();
    const { promise, resolve } = Promise.withResolvers<void>();
    world.answer = promise;
    await world.write('b', MANAGER, WORKER);
    await world.write('d', WORKER, MANAGER);
    await world.lab.pass(10);
    assert.equal(world.roles(), 'a1 b1 c1 d1');
    resolve();
    await world.lab.pass(10);
    assert.equal(world.roles(), 'a1 b0 c1 d1');
  });

  test('[ROLE3] [ROLE5] the eviction of a removed node waits until the quorum is safe, with one warning that names the unreachable managers', async () => {
    const world = new World();
    await world.lead();
    world.isQuorumSafe = false;
    await world.lab.write((tx) => tx.nodes.remove('b'));
    await world.lab.pass(20_000);
    assert.deepEqual(world.lab.warnings, [{ managers: ['b: managers not reached: c (h:1)'] }]);
    assert.deepEqual(world.done, []);
    world.isQuorumSafe = true;
    await world.lab.pass(5000);
    assert.deepEqual(world.done, ['removed 2']);
  });

  test('[ROLE6] a member whose node went before this manager led is removed', async () => {
    const world = new World();
    world.members = [...world.members, { raftId: 4n, nodeId: 'gone' }];
    await world.lead();
    assert.deepEqual(world.done, ['removed 4']);
  });

  test('[ROLE4] a leader whose node is to be a worker hands over, and the next one does the rest', async () => {
    const world = new World();
    await world.lead();
    await world.write('a', MANAGER, WORKER);
    await world.lab.pass(10);
    assert.deepEqual(world.done, ['hands over']);
    world.lab.depose();
    await world.lab.pass(1000);
    assert.deepEqual(world.done, ['hands over', 'is stopped']);
    assert.equal(world.roles(), 'a1 b1 c1 d0');
  });
});
