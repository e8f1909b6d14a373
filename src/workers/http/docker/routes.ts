/** Every route that Skein answers itself. `engine/engine-paths.ts` lists what goes to the engine. */
import { ATTACHMENT_ROUTES } from './attachments.ts';
import { CONFIG_ROUTES } from './endpoints/configs.ts';
import { EVENT_ROUTES } from './endpoints/events.ts';
import type { Route } from './handler.ts';
import { LOG_ROUTES } from './endpoints/logs.ts';
import { NETWORK_ROUTES } from './endpoints/networks.ts';
import { NODE_ROUTES } from './endpoints/nodes.ts';
import { PING_ROUTES } from './endpoints/ping.ts';
import { SYSTEM_ROUTES } from './endpoints/system.ts';
import { SECRET_ROUTES } from './endpoints/secrets.ts';
import { SERVICE_ROUTES } from './endpoints/services.ts';
import { SWARM_ROUTES } from './endpoints/swarm.ts';
import { TASK_ROUTES } from './endpoints/tasks.ts';

export const ROUTES: readonly Route[] = [
  // The first match wins.
  ...PING_ROUTES,
  ...SYSTEM_ROUTES,
  ...SERVICE_ROUTES,
  ...TASK_ROUTES,
  ...NODE_ROUTES,
  ...NETWORK_ROUTES,
  ...ATTACHMENT_ROUTES,
  ...SECRET_ROUTES,
  ...CONFIG_ROUTES,
  ...SWARM_ROUTES,
  ...LOG_ROUTES,
  ...EVENT_ROUTES,
];
