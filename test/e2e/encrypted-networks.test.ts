/**
 * An encrypted network between two hosts with different MTUs. A container on each host pings the other one all the
 * time, on that network and on a plain, internal one, while tcpdump captures everything between the hosts.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { TUNNEL_PREFIX } from '../../src/shared/model/networks/tunnels.ts';
import { wireGuardKey } from '../../src/shared/model/nodes/engines.ts';
import { misroutedOn } from '../../src/shared/model/networks/host-networks.ts';
import { addressesIn } from '../../src/shared/model/networks/named-places.ts';
import type { Service, Task } from '../../src/shared/wire/gen/objects.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import type { Namespace } from '../support/lab-network.ts';
import { Lab } from '../support/lab.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { run, tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 90_000;
/** The byte that fills the pings on each network. */
const FILL = { secret: '53', plain: '50', early: '45' } as const;
const SERVE =
  'mkdir /www; echo hello > /www/public; head -c 300000 /dev/zero | tr "\\0" S > /www/large; ' +
  "httpd -p 80 -h /www; trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

type Network = keyof typeof FILL;
type Host = {
  readonly name: string;
  readonly engine: DockerEngine;
  readonly namespace: Namespace;
  readonly worker: Daemon;
  readonly service: Service;
  readonly task: Task;
};

const addressOf = ({ task }: Host, name: Network): string => {
  const found = task.networks.find(({ network }) => network?.spec.annotations.name === name);
  return addressesIn(found ?? assert.fail(name))[0] ?? '';
};

async function pings(from: Host, to: Host, network: Network, ...flags: string[]): Promise<boolean> {
  const ping = [
    'ping',
    '-c1',
    '-W1',
    '-p',
    FILL[network],
    '-s200',
    ...flags,
    addressOf(to, network),
  ];
  return (await from.engine.try('exec', containerOf(from.task), ...ping)).code === 0;
}

const reaches = (from: Host, to: Host, network: Network, ...flags: string[]): Promise<unknown> =>
  until(`${from.name} reaches ${to.name} on ${network}`, TIMEOUT_MS, () =>
    pings(from, to, network, ...flags),
  );

/** Undefined while the host has no WireGuard interface. */
async function wg({ namespace }: Host, field: 'peers' | 'public-key'): Promise<string | undefined> {
  const { path, device } = namespace.wireGuard;
  const { code, stdout } = await tryRun('nsenter', `--net=${path}`, 'wg', 'show', device, field);
  return code === 0 ? stdout.trim() : undefined;
}

describe('an encrypted network of two hosts', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;
  let one: Host;
  let two: Host;
  let tcpdump: ChildProcess | undefined;
  const captureFile = (): string => join(lab.folder('capture'), 'eth0.pcap');

  async function startHost(name: string, mtu: number): Promise<Omit<Host, 'service' | 'task'>> {
    const { engine, namespace } = await lab.startEngine(name);
    run('ip', '-n', namespace.name, 'link', 'set', 'eth0', 'mtu', String(mtu));
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    const worker = await lab.startWorkerIn(namespace.prefix, name, ...flags);
    await lab.swarm.readyNode(name, TIMEOUT_MS);
    return { name, engine, namespace, worker };
  }

  async function createNetwork(name: Network, options: Record<string, string>): Promise<string> {
    const driverConfig = { name: 'overlay', options };
    const spec = { annotations: { name }, driverConfig, internal: name === 'plain' };
    return (await lab.swarm.control.CreateNetwork({ spec })).network?.id ?? '';
  }

  async function serve(
    name: string,
    networkIds: string[],
  ): Promise<Pick<Host, 'service' | 'task'>> {
    const service = await lab.swarm.createService({
      annotations: { name },
      task: {
        runtime: {
          case: 'container',
          value: { image: 'busybox:latest', command: ['sh', '-c', SERVE] },
        },
        placement: { constraints: [`node.hostname==${name}`] },
        networks: networkIds.map((target) => ({ target })),
      },
      mode: { case: 'replicated', value: { replicas: 1n } },
    });
    const [task] = await lab.swarm.running(service, 1, TIMEOUT_MS);
    return { service, task: task ?? assert.fail('no task') };
  }

  async function capture({ prefix: [command = '', ...args] }: Namespace): Promise<void> {
    const flags = ['-i', 'eth0', '-Z', 'root', '--immediate-mode', '-U', '-w', captureFile()];
    tcpdump = spawn(command, [...args, 'tcpdump', ...flags], { stdio: 'ignore' });
    await until('tcpdump has started', TIMEOUT_MS, () => existsSync(captureFile()));
  }

  const describedKey = async ({ task }: Host): Promise<string | undefined> =>
    wireGuardKey(await lab.swarm.node(task.nodeId));

  const capturedFrom = ({ namespace }: Host): number =>
    Number(
      run(
        'sh',
        '-c',
        'tcpdump -Z root -nr "$0" "udp port 7948 and src $1" | wc -l',
        captureFile(),
        namespace.address,
      ),
    );

  const routeProblem = async (): Promise<string | undefined> =>
    /.*network-route.*/.exec((await lab.skein('problems', '--format=json')).stdout)?.[0];

  async function nodePorts(): Promise<string> {
    const own = [`--state-dir=${lab.folder('one')}`, `--socket=${join(lab.folder('one'), 'none')}`];
    const doctor = ['doctor', ...own, `--engine-addr=unix://${one.engine.socketPath}`];
    const { stdout } = await tryRun(
      'nsenter',
      ...one.namespace.prefix.slice(1),
      ...skeinCommand(),
      ...doctor,
    );
    return /^node ports.*/m.exec(stdout)?.[0] ?? stdout;
  }

  before(async () => {
    lab = new Lab();
    await lab.startManager();
    const first = await startHost('one', 1500);
    const early = await createNetwork('early', {});
    const second = await startHost('two', 1400);
    await capture(first.namespace);
    const ids = [
      early,
      await createNetwork('secret', { encrypted: '' }),
      await createNetwork('plain', {}),
    ];
    const [near, far] = await Promise.all([serve('one', ids), serve('two', ids)]);
    one = { ...first, ...near };
    two = { ...second, ...far };
    for (const [from, to] of [
      [one, two],
      [two, one],
    ] as const) {
      const ping = [
        'ping',
        '-q',
        RUNS_LONG ? '-i0.1' : '-i0.5',
        '-s200',
        '-p',
        FILL.secret,
        addressOf(to, 'secret'),
      ];
      await from.engine.docker('exec', '-d', containerOf(from.task), ...ping);
    }
  });
  after(() => {
    tcpdump?.kill('SIGKILL');
    lab[Symbol.dispose]();
  });

  test('[TUN3] containers reach each other, with one MTU for each network', async () => {
    await Promise.all([reaches(one, two, 'secret'), reaches(one, two, 'plain')]);
    for (const { engine, task } of [one, two]) {
      const mtus = await engine.inside(
        containerOf(task),
        'sh',
        '-c',
        'cat /sys/class/net/eth*/mtu',
      );
      assert.deepEqual(mtus.split('\n').toSorted(), ['1270', '1350', '1450']);
    }
    await reaches(one, two, 'secret', '-s3000');
    await reaches(one, two, 'plain', '-s3000');
    const download = `timeout 60 wget -qO- http://${addressOf(one, 'secret')}/large | wc -c`;
    assert.equal(await two.engine.inside(containerOf(two.task), 'sh', '-c', download), '300000');
  });

  test('a host that joined with too small an MTU for a network limits TCP segments', async () => {
    await reaches(two, one, 'early');
    await two.engine.inside(
      containerOf(two.task),
      'timeout',
      '60',
      'wget',
      '-qO/dev/null',
      `http://${addressOf(one, 'early')}/public`,
    );
    const read = ['-Z', 'root', '-T', 'vxlan', '-nr', captureFile(), 'udp port 7947'];
    const syn = await until(
      'the SYN is in the capture',
      TIMEOUT_MS,
      async () => /\.80: Flags \[S\].*/.exec((await tryRun('tcpdump', ...read)).stdout)?.[0],
    );
    assert.match(syn, /mss 1310,/);
  });

  const inOne = (script: string): Promise<string> =>
    one.engine.inside(containerOf(one.task), 'sh', '-c', script);

  test("[TUN1] a service's name leads to its virtual IP, and tasks.NAME to its task", async () => {
    const virtualIps = two.task.endpoint?.virtualIps.map(({ addr }) => addr.split('/')[0]) ?? [];
    const addresses = two.task.networks.flatMap(addressesIn);
    for (const [name, expected] of [
      ['two', virtualIps],
      ['tasks.two', addresses],
    ] as const) {
      await until(`${name} resolves`, TIMEOUT_MS, async () => {
        const answer = /^Name:.*\nAddress: (\S+)/m.exec(await inOne(`nslookup -type=a ${name}`));
        return expected.includes(answer?.[1] ?? '');
      });
    }
    const hosts = ['two', ...virtualIps].join(' ');
    const script = `for host in ${hosts}; do timeout 5 wget -qO- http://$host/public || exit; done`;
    const answers = await until('the task answers', TIMEOUT_MS, () => inOne(script));
    assert.deepEqual(answers.split('\n'), Array(4).fill('hello'));
  });

  test("[VIP20] without its rules, a virtual IP does not lead to the host's own port", async () => {
    const [program = '', ...flags] = one.namespace.prefix;
    const onHost = (...command: string[]): string => run(program, ...flags, ...command);
    const tables = (): string[] =>
      onHost('nft', 'list', 'tables').match(/skein_vip_\w+\b(?<!_dns)/g) ?? [];
    using _ = spawn(program, [...flags, 'busybox', 'nc', '-ll', '-p80', '-e', 'echo', 'host']);
    await until('the host listens', TIMEOUT_MS, () => onHost('ss', '-Htln').includes(':80 '));
    assert.equal(tables().length, 3);
    const virtualIp = two.task.endpoint?.virtualIps[0]?.addr.split('/')[0] ?? assert.fail();
    one.worker.freeze();
    try {
      for (const table of tables()) onHost('nft', 'delete', 'table', 'ip', table);
      const command = `nc -w1 ${virtualIp} 80 2>/dev/null; true`;
      assert.notEqual(await one.engine.inside(containerOf(one.task), 'sh', '-c', command), 'host');
    } finally {
      one.worker.thaw();
    }
    await until('the tables are back', TIMEOUT_MS, () => tables().length === 3);
  });

  longTest('[DOC101] [AL5] a network that its host routes elsewhere is a problem', async () => {
    const ip = (line: string): string => run('ip', '-n', one.namespace.name, ...line.split(' '));
    const reports = async (): Promise<number> =>
      misroutedOn(await lab.swarm.node(one.task.nodeId)).length;
    assert.match(addressOf(one, 'plain'), /^10\.80\./);
    assert.equal(await reports(), 0);
    ip('route add 10.80.0.0/16 dev eth0 table 52');
    ip(`route add throw ${addressOf(one, 'secret').replace(/\d+$/, '0/24')} table 52`);
    ip(`route add blackhole ${addressOf(one, 'early')} table 52`);
    ip('rule add pref 5270 lookup 52');
    try {
      await until('the node reports two networks', TIMEOUT_MS, async () => (await reports()) === 2);
      const text = await until('the problem is listed', TIMEOUT_MS, routeProblem);
      assert.match(text, /network plain is unreachable: the host routes \S+ to eth0 \(table 52\)/);
      assert.match(text, /network early is unreachable/);
    } finally {
      ip('rule del pref 5270');
    }
    await until('the node reports none', TIMEOUT_MS, async () => (await reports()) === 0);
    await until(
      'the problem is over',
      TIMEOUT_MS,
      async () => (await routeProblem()) === undefined,
    );
  });

  longTest('doctor names the ports that a firewall blocks', async () => {
    const nft = (commands: string): string =>
      run('nsenter', ...two.namespace.prefix.slice(1), 'nft', commands);
    await until('doctor finds all ports open', TIMEOUT_MS, async () =>
      (await nodePorts()).endsWith('open: TCP 7947, UDP 7947, UDP 7948'),
    );
    nft(
      'table ip closed { chain input { type filter hook input priority 0; udp dport 7948 drop; }; }',
    );
    const blocked = await nodePorts();
    nft('delete table ip closed');
    assert.match(blocked, new RegExp(`unreachable: .*UDP 7948 on ${two.namespace.address}`));
  });

  longTest(
    '[WG3] traffic continues without the worker, which restores what a host restart loses',
    async () => {
      const key = await wg(two, 'public-key');
      await two.worker.kill();
      await reaches(one, two, 'secret');
      run('ip', 'netns', 'del', two.namespace.wireGuard.namespace);
      await until(
        'the encrypted network is cut',
        TIMEOUT_MS,
        async () => !(await pings(two, one, 'secret')),
      );
      two.worker.start();
      await reaches(two, one, 'secret');
      assert.equal(await wg(two, 'public-key'), key);
      const [task] = await lab.swarm.running(two.service, 1, TIMEOUT_MS);
      assert.equal(task?.id, two.task.id);
    },
  );

  longTest('[WG2] keys are renewed with the certificates', async () => {
    const old = await Promise.all([one, two].map(describedKey));
    const { code, stderr } = await lab.skein('cluster', 'ca', '--rotate');
    assert.equal(code, 0, stderr);
    for (const [host, peer] of [
      [one, two],
      [two, one],
    ] as const) {
      await until(`${peer.name} has the new key of ${host.name}`, TIMEOUT_MS, async () => {
        const key = await describedKey(host);
        return (
          !old.includes(key) &&
          key === (await wg(host, 'public-key')) &&
          key === (await wg(peer, 'peers'))
        );
      });
    }
    await reaches(one, two, 'secret');
  });

  test('[WG1] a removed node is no peer, though its containers keep sending', async () => {
    await two.worker.kill();
    await lab.swarm.control.RemoveNode({ nodeId: two.task.nodeId, force: true });
    await until('the peer is removed', TIMEOUT_MS, async () => (await wg(one, 'peers')) === '');
    const sent = capturedFrom(two);
    assert.deepEqual(await Promise.all([pings(two, one, 'secret'), pings(one, two, 'secret')]), [
      false,
      false,
    ]);
    await until('more packets of the removed node', TIMEOUT_MS, () => capturedFrom(two) > sent);
  });

  longTest('[NODE43] a node that learns of its removal deletes its WireGuard key', async () => {
    assert.notEqual(await wg(two, 'public-key'), '');
    two.worker.start();
    await until(
      'the port is closed',
      TIMEOUT_MS,
      () => !run('nsenter', ...two.namespace.prefix.slice(1), 'ss', '-Hlun').includes(':7948'),
    );
  });

  test('[TUN3] the capture has payloads of the plain network, and none of the encrypted one', async () => {
    assert.equal(tcpdump?.exitCode, null, 'tcpdump has captured until now');
    tcpdump.kill('SIGINT');
    await once(tcpdump, 'exit');
    const bytes = readFileSync(captureFile());
    assert.ok(bytes.includes(Buffer.alloc(32, FILL.plain, 'hex')));
    assert.ok(!bytes.includes(Buffer.alloc(32, FILL.secret, 'hex')));
  });

  test('[TUN4] the WireGuard interface, the bridges and the tunnels go with the last service', async () => {
    await lab.swarm.control.RemoveService({ serviceId: one.service.id });
    await until('the namespace and the port are gone', TIMEOUT_MS, () => {
      const sockets = run('nsenter', ...one.namespace.prefix.slice(1), 'ss', '-Hlun');
      return !existsSync(one.namespace.wireGuard.path) && !sockets.includes(':7948');
    });
    await until('no bridge and no tunnel is left', TIMEOUT_MS, () => {
      const links = run('ip', '-n', one.namespace.name, '-o', 'link');
      return !links.includes(TUNNEL_PREFIX) && !links.includes('br-');
    });
  });
});
