import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { HealthConfig } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { containerSettings, healthcheck } from './settings.ts';

test("a service's own check runs every two seconds in its start period, unless it says otherwise", () => {
  const own = { test: ['CMD', 'true'], startPeriod: { seconds: 60 } };
  const intervals = [
    own,
    { ...own, startInterval: { seconds: 9 } },
    { ...own, test: [] },
    { test: own.test },
  ].map((config) => healthcheck(HealthConfig.create(config)).StartInterval);
  assert.deepEqual(intervals, [2e9, 9e9, undefined, undefined]);
});

const settingsOf = (task: Init<Task>, spec: Init<ContainerSpec> = {}) =>
  containerSettings(Task.create(task), ContainerSpec.create(spec), [], 47);

test("[DOC2] log options without a driver go to the engine's default driver", () => {
  const configs = [{ options: { 'max-size': '1m' } }, {}].map(
    (logDriver) => settingsOf({ logDriver, spec: { logDriver } }).HostConfig?.LogConfig,
  );
  assert.deepEqual(configs, [{ Type: '', Config: { 'max-size': '1m' } }, undefined]);
});

test("[DOC2] one empty word removes the image's entrypoint", () => {
  const entrypoints = [[], [''], ['sh', '']].map(
    (command) => settingsOf({}, { command }).Entrypoint,
  );
  assert.deepEqual(entrypoints, [undefined, [], ['sh', '']]);
});

test("only a container with Compose's defaults has Compose's labels for its project and service", () => {
  const found = ['compose', 'swarm'].map((defaults) => {
    const labels = { [STACK_LABEL]: 'shop', [DEFAULTS_LABEL]: defaults };
    const { Labels = {} } = settingsOf({ serviceAnnotations: { name: 'shop_web', labels } });
    return [Labels['com.docker.compose.project'], Labels['com.docker.compose.service']];
  });
  assert.deepEqual(found, [
    ['shop', 'web'],
    [undefined, undefined],
  ]);
});
