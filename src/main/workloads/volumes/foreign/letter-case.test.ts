import assert from 'node:assert/strict';
import { test } from 'node:test';
import { specFacts } from '../../../../shared/client/consequences/facts.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import { ForeignContainer } from '../../../../shared/wire/gen/volumes.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { letterCaseRefusals } from './letter-case.ts';

const specOf = (stack: string, name: string, volumes: readonly string[]): ServiceSpec =>
  ServiceSpec.create({
    annotations: { name: `${stack}_${name}`, labels: { [STACK_LABEL]: stack } },
    task: {
      runtime: {
        case: 'container',
        value: {
          mounts: volumes.map((source) => ({ type: MountType.VOLUME, source, target: '/data' })),
        },
      },
    },
  });

const DB = specOf('MyShop', 'db', ['MyShop_Rows']);

type Host = {
  readonly volumes?: readonly string[];
  /** Of a stopped container. */
  readonly project?: string;
  readonly stored?: readonly ServiceSpec[];
};

async function refusals(spec: ServiceSpec, { volumes = [], project, stored = [] }: Host) {
  const lab = new LeaderLab();
  lab.lead(() => []);
  await lab.write((tx) => {
    tx.nodes.create(Node.create({ id: 'a', description: { hostname: 'a' } }));
  });
  const inventory = {
    holders: (name: string) => (volumes.includes(name) ? [{ nodeId: 'a', isLocal: true }] : []),
    containers: new Map([['a', project ? [ForeignContainer.create({ project })] : []]]),
  };
  const facts = specFacts(stored.map((each) => Service.create({ spec: each })));
  const change = PlannedChange.create({ specs: [spec] });
  return lab.store
    .view((view) => letterCaseRefusals(view, inventory, facts, change))
    .map(({ text }) => text)
    .join('\n');
}

test('[FOR7] a first deploy is refused beside the containers or the volumes of the lowercase project', async () => {
  assert.match(await refusals(DB, { project: 'myshop' }), /project myshop.*name the stack myshop/);
  assert.match(
    await refusals(DB, { volumes: ['myshop_Rows'] }),
    /node a has data in volume myshop_Rows.*name the stack myshop/,
  );
});

test('[FOR7] a service that joins the stack later is told to name the volume', async () => {
  const stored = [specOf('MyShop', 'web', [])];
  assert.match(await refusals(DB, { volumes: ['myshop_Rows'], stored }), /"name: myshop_Rows"/);
});

test('[FOR7] a lowercase stack, other projects and a stack with its own data are not refused', async () => {
  const old = { project: 'myshop', volumes: ['myshop_Rows'] };
  assert.equal(await refusals(specOf('myshop', 'db', ['myshop_Rows']), old), '');
  assert.equal(await refusals(DB, { project: 'blog', volumes: ['blog_Rows'] }), '');
  assert.equal(await refusals(DB, { ...old, stored: [DB] }), '');
  assert.equal(await refusals(DB, { ...old, volumes: ['myshop_Rows', 'MyShop_Rows'] }), '');
});
