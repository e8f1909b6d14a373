import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { SOURCE_LABEL } from '../../../../shared/model/images/built.ts';
import {
  AWAITED_COMPLETED_LABEL,
  AWAITED_HEALTHY_LABEL,
  UNHEALTHY_LABEL,
} from '../../../../shared/model/readiness.ts';
import { EXPOSED_LABEL } from '../../../../shared/model/services/declared-ports.ts';
import { successionLabels } from '../../../../shared/model/services/succession.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { type CheckRole, checkRoleOf } from './image-check.ts';

const OLDER = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };
const WORKER = { ...OLDER, [SOURCE_LABEL]: 'image' };

const checking = (command: string[]): Init<Task> => ({
  spec: { runtime: { case: 'container', value: { healthcheck: { test: command, retries: 1 } } } },
});

test("[DOC122] an image's check counts only for a service that others use, and is enforced only with Swarm's defaults", () => {
  const cases: readonly (readonly [string, Record<string, string>, Init<Task>, CheckRole])[] = [
    ['a worker', WORKER, {}, 'ignored'],
    ['a worker that only tunes the check', WORKER, checking([]), 'ignored'],
    ['a job', OLDER, { jobIteration: { index: 1 } }, 'ignored'],
    ['a route', { ...WORKER, 'com.skein.route.0': 'shop.test:80' }, {}, 'reported'],
    ['expose', { ...WORKER, [EXPOSED_LABEL]: '80' }, {}, 'reported'],
    ['ports', WORKER, { endpoint: { ports: [{ targetPort: 80 }] } }, 'reported'],
    ['service_healthy', { ...WORKER, [AWAITED_HEALTHY_LABEL]: 'true' }, {}, 'reported'],
    ['stored by version 0.4', OLDER, {}, 'reported'],
    ["Swarm's defaults", {}, {}, 'enforced'],
  ];
  for (const [name, labels, init, role] of cases)
    assert.equal(checkRoleOf(Task.create({ ...init, serviceAnnotations: { labels } })), role, name);
});

test("[DOC200] [DOC201] a check in the file stops no job, and with Compose's defaults only a server", () => {
  const checked = checking(['CMD', 'true']);
  const server = { ...WORKER, [EXPOSED_LABEL]: '80' };
  const known = { ports: [80], httpPorts: [], isAnywhere: true, isRequired: false };
  const restart = { condition: RestartPolicyRestartCondition.NONE };
  const value = { labels: { [UNHEALTHY_LABEL]: 'replace' } };
  const cases: readonly (readonly [string, Record<string, string>, Init<Task>, CheckRole])[] = [
    ['a job', WORKER, { jobIteration: { index: 1 } }, 'ignored'],
    ["a job with Swarm's defaults", {}, { jobIteration: { index: 1 } }, 'ignored'],
    ['a migration', { ...server, [AWAITED_COMPLETED_LABEL]: 'true' }, {}, 'ignored'],
    ['a worker', WORKER, {}, 'until-listening'],
    ['a worker that asks', WORKER, { spec: { runtime: { case: 'container', value } } }, 'enforced'],
    ['a declared port', server, {}, 'enforced'],
    ['a known port', WORKER, { annotations: { labels: successionLabels(known) } }, 'enforced'],
    ['no restart', server, { spec: { ...checked.spec, restart } }, 'reported'],
  ];
  for (const [name, labels, init, role] of cases) {
    const task = Task.create({ ...checked, ...init, serviceAnnotations: { labels } });
    assert.equal(checkRoleOf(task), role, name);
  }
});
