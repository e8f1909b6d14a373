/** The commands that are no case. A new command belongs here only if it cannot be one. */
import type { Name } from './shell.ts';

/** They replace tasks and wait, but need real processes or hosts. Each has the test of its verdict. */
export const CHECKED_ELSEWHERE: Partial<Record<Name, string>> = {
  'cluster:patch': 'test/sim/patch/simulation.test.ts',
  // These two have the verdict of the cases, through `apply` and `changeServices`.
  up: 'src/main/commands/service/diagnosis.test.ts',
  takeover: 'src/main/commands/service/diagnosis.test.ts',
};

const names = (...lines: readonly string[]): readonly string[] => lines.join(' ').split(' ');

/** Tasks may stop, start or move because of them, but they do not wait for a replacement. */
export const DO_NOT_WAIT = names(
  'backup:resume cluster:apply down leave node:accept-disk node:rm node:update service:rm',
  'volume:adopt volume:cancel volume:confirm volume:reset volume:unfence',
);

export const REPLACE_NO_TASK = names(
  'build companion complete console cp dial-stdio doctor events exec info logs manager metrics',
  'port-forward problems ps run top worker',
  'alert:add alert:ls alert:mute alert:rm alert:test alert:unmute',
  'backup:after-restore backup:check backup:create backup:drill backup:key backup:ls',
  'backup:target:create backup:target:ls backup:target:rm',
  'cert:add cert:ls cert:renew cert:rm cert:root',
  'cluster:backup cluster:ca cluster:export cluster:init cluster:inspect cluster:restore',
  'cluster:rotate-data-key cluster:status cluster:token cluster:unlock cluster:unlock-key',
  'cluster:update cluster:upgrade',
  'config:create config:inspect config:ls config:rm',
  'context:add context:docker context:ls context:rename context:rm context:use',
  'dns:adopt dns:ls dns:provider:create dns:provider:ls dns:provider:rm dns:resume dns:rm',
  'env:export env:import env:ls env:rm env:set',
  'image:ls image:prune image:push image:rm',
  'network:create network:inspect network:ls network:rm',
  'node:add node:demote node:equip node:inspect node:ls node:pool:create node:pool:grow',
  'node:pool:prune node:pool:rm node:promote node:ps node:unequip',
  'registry:login registry:logout registry:ls',
  'route:ls route:maintenance route:weight',
  'secret:create secret:inspect secret:ls secret:rm',
  'service:create service:inspect service:logs service:ls service:ps',
  'stack:config stack:diff stack:history stack:logs stack:ls stack:ps stack:services',
  'task:inspect task:ls',
  'token:create token:ls token:rm',
  'volume:inspect volume:ls volume:rm volume:update',
);
