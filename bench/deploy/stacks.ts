/** Compose stacks of ordinary applications, deployed with the real `skein` command. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { SkeinManager } from '../support/skein-manager.ts';
import { TIMEOUT_MS } from '../tasks/measure.ts';
import type { Side } from '../tasks/sides.ts';

/** The size of one application. Each also has a network, a volume and a route. */
const APPLICATION = { services: 5, tasks: 7 } as const;

export const tasksOf = (services: number): number =>
  (services / APPLICATION.services) * APPLICATION.tasks;

function servicesOf(stack: string, app: string): Record<string, object> {
  const after = (...names: string[]) =>
    Object.fromEntries(names.map((name) => [`${app}-${name}`, { condition: 'service_healthy' }]));
  const common = {
    image: 'app:1',
    command: ['serve'],
    healthcheck: { test: ['CMD', 'true'], interval: '5s' },
    networks: [app],
    restart: 'always',
  };
  return {
    [`${app}-db`]: { ...common, volumes: [`${app}:/data`] },
    [`${app}-cache`]: common,
    [`${app}-queue`]: { ...common, depends_on: after('db', 'cache') },
    [`${app}-api`]: { ...common, depends_on: after('db', 'cache'), deploy: { replicas: 2 } },
    [`${app}-web`]: {
      ...common,
      depends_on: after('api'),
      deploy: { replicas: 2 },
      expose: [8000],
      // The cluster's own CA issues the certificate for a `.localhost` name.
      'x-skein': { routes: [`${app}.${stack}.localhost`] },
    },
  };
}

function composeFile(stack: string, services: number): string {
  const apps = Array.from({ length: services / APPLICATION.services }, (_, i) => `app${i}`);
  const oneEach = Object.fromEntries(apps.map((app) => [app, {}]));
  return JSON.stringify({
    services: Object.fromEntries(apps.flatMap((app) => Object.entries(servicesOf(stack, app)))),
    networks: oneEach,
    volumes: oneEach,
  });
}

/** Resolves when the workers run all tasks of the new stack. */
export async function deployStack(
  { manager, crowd }: Side,
  name: string,
  services: number,
): Promise<void> {
  assert(manager instanceof SkeinManager, "a deploy needs Skein's manager");
  const cwd = dirname(manager.socket);
  writeFileSync(join(cwd, 'compose.yaml'), composeFile(name, services));
  const wanted = crowd.counts.running + tasksOf(services);
  // Detach, because simulated workers do not answer the route checks of a deploy that waits.
  await manager.command('stack', 'deploy', '--detach', '--resolve-image=never', name);
  await crowd.until(`the tasks of ${name} start`, TIMEOUT_MS, ({ running }) => running >= wanted);
}
