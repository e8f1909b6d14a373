import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from '../../../shared/client/deploy/steps.ts';
import { specDigest } from '../../../shared/client/spec-digest.ts';
import type { DeployedService } from '../../../shared/console/protocol.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { emptyRow, finalRow } from './deploy-rows.ts';

const spec = (image: string, { port = 80, replicas = 1n } = {}): ServiceSpec =>
  ServiceSpec.create({
    annotations: { name: 'web' },
    task: { runtime: { case: 'container', value: { image } } },
    mode: { case: 'replicated', value: { replicas } },
    endpoint: { ports: [{ targetPort: port }] },
  });

type Case = readonly [
  action: Change['action'],
  before: ServiceSpec | undefined,
  deployed: ServiceSpec | undefined,
  now: ServiceSpec | undefined,
];

function rowOf([action, before, deployed, now]: Case, last: Partial<DeployedService>) {
  const change = { action, kind: 'service', name: 'web', details: ['a change'] } as const;
  const ending = { change, before, now, deployed: deployed && specDigest(deployed) };
  return finalRow({ ...emptyRow('web'), ...last }, ending);
}

const [OLD, NEW] = [spec('old'), spec('new')];

test('[CNS50] a service that has converged is deployed only if it still has the new spec', () => {
  const scaled = spec('old', { replicas: 3n });
  const restricted = spec('new', { port: 81 });
  const cases: readonly (readonly [Case, DeployedService['outcome']])[] = [
    [['updated', OLD, NEW, NEW], 'deployed'],
    [['updated', OLD, NEW, OLD], 'rolled-back'],
    [['updated', OLD, scaled, scaled], 'deployed'],
    [['updated', OLD, scaled, OLD], 'rolled-back'],
    [['updated', OLD, restricted, spec('old', { port: 81 })], 'rolled-back'],
    [['updated', OLD, NEW, spec('third')], 'superseded'],
    [['created', undefined, NEW, NEW], 'deployed'],
    [['created', undefined, NEW, undefined], 'removed'],
    [['unchanged', OLD, OLD, OLD], 'unchanged'],
  ];
  assert.deepEqual(
    cases.map(([each]) => rowOf(each, { outcome: 'deployed' }).outcome),
    cases.map(([, outcome]) => outcome),
  );
});

test('[CNS50] a service without a verdict says how far the deploy got', () => {
  const cases: readonly (readonly [Case, DeployedService['outcome']])[] = [
    [['updated', OLD, undefined, OLD], 'not-applied'],
    [['created', undefined, undefined, undefined], 'not-applied'],
    [['removed', OLD, undefined, OLD], 'not-applied'],
    [['removed', OLD, undefined, undefined], 'removed'],
    [['updated', OLD, undefined, NEW], 'unverified'],
    [['created', undefined, NEW, NEW], 'unverified'],
  ];
  assert.deepEqual(
    cases.map(([each]) => rowOf(each, {}).outcome),
    cases.map(([, outcome]) => outcome),
  );
});

test('[CNS50] a failed service keeps its reason, and its advice only while that applies', () => {
  const paused = {
    outcome: 'paused',
    reason: 'the update of service web is paused: update paused due to failure; exit code 3',
    command: 'skein service ps web',
  } as const;
  assert.partialDeepStrictEqual(rowOf(['updated', OLD, NEW, NEW], paused), paused);
  assert.partialDeepStrictEqual(rowOf(['unchanged', OLD, OLD, OLD], paused), paused);
  assert.partialDeepStrictEqual(rowOf(['updated', OLD, NEW, OLD], paused), {
    outcome: 'rolled-back',
    reason: 'the update of service web has failed; exit code 3',
    command: '',
  });
});
