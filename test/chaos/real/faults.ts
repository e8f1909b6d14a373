/** The faults. To add one, add an entry to `FAULTS`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import type { Host } from './lab/host.ts';
import { CLUSTER_PORTS, type Effect, PATHS, POOL_PATH } from './observations.ts';
import type { StepRun } from './step.ts';

type Scene = {
  readonly step: StepRun;
  readonly host: Host;
  readonly others: readonly [Host, Host];
  /** Resolves when the fault should end. */
  readonly lasts: () => Promise<unknown>;
};

export type Fault = Effect & {
  /** By default it hits the host that the step names. */
  readonly hits?: 'others' | 'all';
  /** How often it is chosen, relative to the default of 1. */
  readonly weight?: number;
  readonly isInstant?: boolean;
  readonly needsThreeManagers?: boolean;
  /** Causes the fault, and ends it. */
  readonly run: (scene: Scene) => Promise<unknown>;
};

/** `WatchdogSec` of the packaged unit. */
const WATCHDOG_MS = 30_000;

async function cutPower(hosts: readonly Host[], lasts: Scene['lasts']): Promise<void> {
  await Promise.all(hosts.map((host) => host.cutPower()));
  try {
    await lasts();
  } finally {
    await Promise.all(hosts.map((host) => host.powerOn()));
  }
}

/** Drops packets where they arrive, so that the sender gets no error. Clients still reach every host. */
async function drop(
  links: readonly (readonly [from: Host, to: Host])[],
  lasts: Scene['lasts'],
  match = '',
): Promise<void> {
  const chain =
    'add table ip chaos; add chain ip chaos in { type filter hook prerouting priority -400; }';
  await Promise.all(
    links.map(([from, to]) =>
      to.shell(`nft '${chain}; add rule ip chaos in ip saddr ${from.address} ${match} drop'`),
    ),
  );
  await lasts();
  await Promise.all(
    [...new Set(links.map(([, to]) => to))].map((to) => to.shell('nft delete table ip chaos')),
  );
}

const inbound = ({ host, others }: Scene) => others.map((other) => [other, host] as const);
const outbound = ({ host, others }: Scene) => others.map((other) => [host, other] as const);

async function fillDisk({ host, lasts }: Scene, disk: string): Promise<void> {
  // Each size is allocated until it no longer fits.
  await host.shell(`mkdir ${disk}/filler; cd ${disk}/filler
    for size in 1G 1M 4K; do while fallocate -l $size $((++count)); do :; done; done`);
  await lasts();
  await host.shell(`rm -r ${disk}/filler`);
}

async function stopSkein(host: Host, signal: NodeJS.Signals, lasts: Scene['lasts']): Promise<void> {
  await host.skein.stop(signal);
  await lasts();
  host.skein.start();
}

const POWER_CUT = { isSilent: true, reboots: true } as const;
const ONLY_DAEMON = { isOnlyDaemon: true, keeps: PATHS } as const;
const BROKEN_DISK = { breaksDisk: true, failsChecks: true, weight: 0 } as const;

export const FAULTS = {
  'power-cut': { ...POWER_CUT, weight: 4, run: ({ host, lasts }) => cutPower([host], lasts) },
  'power-cut-others': {
    ...POWER_CUT,
    hits: 'others',
    run: ({ others, lasts }) => cutPower(others, lasts),
  },
  'power-cut-all': {
    ...POWER_CUT,
    hits: 'all',
    isInstant: true,
    run: ({ host, others, lasts }) => cutPower([host, ...others], lasts),
  },
  'boot-alone': {
    ...POWER_CUT,
    hits: 'all',
    isInstant: true,
    run: ({ step, host, others, lasts }) =>
      cutPower(others, async () => {
        await cutPower([host], lasts);
        // A drain may have removed the probe.
        if (step.changes.includes('nodes')) return;
        await step.expect('a task without secrets or volumes starts without a quorum', () =>
          until(`the probe runs on ${host.name}`, 60_000, async () => {
            await sleep(1000);
            return (await host.containers()).some(({ service }) => service === 'shop_probe');
          }),
        );
      }),
  },
  /** Its duration counts from when Skein's traffic process runs, which takes longer on a busy machine. */
  'late-address': {
    ...POWER_CUT,
    weight: 0,
    async run({ host, lasts }) {
      await host.cutPower();
      host.isAddressGiven = true;
      await host.powerOn(async () => {
        await until(`Skein starts on ${host.name} without its address`, 60_000, async () => {
          await sleep(500);
          return host.shell('pgrep --exact skein-traffic');
        });
        await lasts();
      });
    },
  },
  'kill-skein': {
    ...ONLY_DAEMON,
    isInstant: true,
    weight: 2,
    run: ({ host }) => host.skein.signal('SIGKILL'),
  },
  'stop-skein': {
    ...ONLY_DAEMON,
    isPlanned: true,
    run: ({ host, lasts }) => stopSkein(host, 'SIGTERM', lasts),
  },
  'freeze-skein': {
    ...ONLY_DAEMON,
    async run({ host, lasts }) {
      await host.skein.signal('SIGSTOP');
      await host.skein.signal(
        await Promise.race([
          lasts().then(() => 'SIGCONT' as const),
          sleep(WATCHDOG_MS, 'SIGKILL' as const),
        ]),
      );
    },
  },
  'kill-docker': {
    keeps: ['port', 'route'],
    isInstant: true,
    run: ({ host }) => host.docker.signal('SIGKILL'),
  },
  'freeze-docker': {
    keeps: ['port', 'route'],
    failsChecks: true,
    async run({ host, lasts }) {
      await host.docker.signal('SIGSTOP');
      await lasts();
      await host.docker.signal('SIGCONT');
    },
  },
  isolate: {
    isSilent: true,
    keeps: ['name', 'outbound'],
    run: (scene) => drop([...inbound(scene), ...outbound(scene)], scene.lasts),
  },
  'drop-inbound': {
    isSilent: true,
    keeps: ['name', 'outbound'],
    run: (scene) => drop(inbound(scene), scene.lasts),
  },
  'drop-outbound': {
    isSilent: true,
    keeps: ['name', 'outbound'],
    run: (scene) => drop(outbound(scene), scene.lasts),
  },
  'split-others': {
    needsThreeManagers: true,
    hits: 'others',
    keeps: PATHS,
    weight: 2,
    run: ({ others: [a, b], lasts }) =>
      drop(
        [
          [a, b],
          [b, a],
        ],
        lasts,
      ),
  },
  'drop-udp': {
    keeps: ['port', 'route', 'name', 'outbound'],
    run: (scene) => drop(inbound(scene), scene.lasts, 'ip protocol udp'),
  },
  'slow-link': {
    keeps: ['name'],
    async run({ host, lasts }) {
      await host.shapeLink('add', 'tbf rate 2mbit burst 16k latency 200ms');
      await lasts();
      await host.shapeLink('del');
    },
  },
  'fill-state-disk': { keeps: PATHS, run: (scene) => fillDisk(scene, '/var/lib/skein') },
  'fill-docker-disk': {
    keeps: PATHS,
    failsChecks: true,
    run: (scene) => fillDisk(scene, '/var/lib/docker'),
  },
  /** On a host without a pool, it fills Docker's disk. */
  'fill-pool': {
    keeps: PATHS,
    failsChecks: true,
    run: (scene) => fillDisk(scene, scene.host.hasPool ? POOL_PATH : '/var/lib/docker'),
  },
  'stall-disk': {
    ...BROKEN_DISK,
    keeps: ['port', 'route'],
    toleratedMs: 30_000,
    run: ({ host, lasts }) => host.stallDisk(lasts),
  },
  /** A reboot repairs the disk. */
  'fail-disk': {
    ...BROKEN_DISK,
    reboots: true,
    async run({ host, lasts }) {
      host.failDisk();
      try {
        await lasts();
      } finally {
        await cutPower([host], () => Promise.resolve());
      }
    },
  },
  'flush-rules': {
    keeps: ['port', 'route'],
    async run({ host, lasts }) {
      await host.shell('nft flush ruleset');
      await lasts();
      // Only a restart brings Docker's own rules back.
      await host.docker.restart();
    },
  },
} as const satisfies Record<string, Fault>;

/** The containers get their stop signal. */
export const ORDERLY_FAULTS = {
  restartDocker: { keeps: ['port', 'route'], run: ({ host }) => host.docker.restart() },
  reboot: {
    reboots: true,
    run: ({ host, lasts }) =>
      stopSkein(host, 'SIGTERM', async () => {
        await host.docker.stop();
        await host.shell('sync -f /var/lib/docker /var/lib/skein');
        await cutPower([host], lasts);
      }),
  },
} as const satisfies Record<string, Fault>;

/** Lasts until the process is gone. Virtual IPs are in the kernel, and do not need it. */
const signalTraffic = (signal: 'KILL' | 'STOP'): Fault => ({
  keeps: ['vip', 'single', 'outbound'],
  async run({ host }) {
    const pid = Number(await host.shell('pgrep --newest --exact skein-traffic'));
    await host.shell(`kill -${signal} ${pid}`);
    await until('the traffic process has ended', 4 * WATCHDOG_MS, async () => {
      await sleep(1000);
      return (await host.shell(`[ ! -e /proc/${pid}/exe ] || echo running`)) === '';
    });
  },
});

export const TRAFFIC_FAULTS = { kill: signalTraffic('KILL'), freeze: signalTraffic('STOP') };

const NEW_CONNECTIONS = `tcp dport { ${CLUSTER_PORTS.join(', ')} } tcp flags & (syn | ack) == syn`;

/** As after `ufw enable`, open connections keep working. */
export const FIREWALLS = {
  one: { keeps: PATHS, run: (scene) => drop(inbound(scene), scene.lasts, NEW_CONNECTIONS) },
  all: {
    hits: 'all',
    keeps: PATHS,
    run(scene) {
      const [a, b] = scene.others;
      const links = [...inbound(scene), ...outbound(scene), [a, b], [b, a]] as const;
      return drop(links, scene.lasts, NEW_CONNECTIONS);
    },
  },
} as const satisfies Record<string, Fault>;

/** These keep Skein away for as long as they last: nothing restarts it. */
export const LASTING_FAULTS = {
  cutManagers: {
    keeps: ['name', 'outbound'],
    run: (scene) => drop([...inbound(scene), ...outbound(scene)], scene.lasts, 'tcp dport 2377'),
  },
  kill: { ...ONLY_DAEMON, run: ({ host, lasts }) => stopSkein(host, 'SIGKILL', lasts) },
  freeze: {
    ...ONLY_DAEMON,
    async run({ host, lasts }) {
      await host.skein.signal('SIGSTOP');
      await lasts();
      await host.skein.signal('SIGCONT');
    },
  },
  killAndFlush: {
    run: (scene) => stopSkein(scene.host, 'SIGKILL', () => FAULTS['flush-rules'].run(scene)),
  },
} as const satisfies Record<string, Fault>;
