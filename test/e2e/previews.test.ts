/**
 * Follows docs/guides/previews.md on three managers, beside production and staging. Pull requests then come and go
 * through the scripts of examples/ci/preview.yml, which have only the pattern's SSH key.
 */
import assert from 'node:assert/strict';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { commandsIn } from '../support/cluster-file-lab.ts';
import { bootGuideLab } from '../support/guides/lab.ts';
import { stepsToRun } from '../support/guides/pages.ts';
import { APPLICATION, GH, MIGRATION, scriptOf, TESTING_ENV } from '../support/guides/previews.ts';
import { type Expected, Reader } from '../support/guides/reader.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { MemoryCgroup } from '../support/memory-cgroup.ts';
import { missingCommands } from '../support/run.ts';
import { cgroupRoot } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { changesOf } from '../support/webhook.ts';

const WAIT_MS = 180_000;
const COMMIT = 'git add -A; git -c user.name=Ana -c user.email=ana@example.com commit -qm Change';
const PRODUCTION = 'shop.example.com';
const hostOf = (number: number): string => `shop-pr-${number}.preview.example.net`;

/** The host aliases have only the pattern's key. */
const KEY = 'SKEIN_SOCKET=ssh://root@ci1,ssh://root@ci2,ssh://root@ci3';

const curl = (host: string, path = '', server = 1): string =>
  `curl -fsS --max-time 30 --resolve ${host}:443:203.0.113.${server} https://${host}/${path}`;

const addAlias = (reader: Reader, server: number): Promise<string> =>
  reader.type(
    String.raw`printf 'Host ci${server}\nHostName 203.0.113.${server}\nIdentityFile ~/.ssh/ci-previews\nIdentitiesOnly yes\n' >> ~/.ssh/config`,
  );

/** Only the deploy has a checkout. */
function job(
  reader: Reader,
  name: Parameters<typeof scriptOf>[0],
  number = 0,
  expected: Expected = {},
): Promise<string> {
  const env = `${KEY} NUMBER=${number} COMMIT=head GH_REPO=ana/shop`;
  return reader.type(`${name === 'deploy' ? '' : 'cd /'}\nbash -e ~/${name}.sh`, {
    env,
    ...expected,
  });
}

const commitVersion = (reader: Reader, version: string): Promise<string> =>
  reader.type(`sed -i 's/version [a-z0-9]*/version ${version}/' server.js; ${COMMIT}`);

async function assertPreviews(
  reader: Reader,
  numbers: readonly number[],
  env = KEY,
): Promise<void> {
  const listed = await reader.type('cd /; skein stack ls --quiet 2>/dev/null', { env });
  assert.equal(listed, numbers.map((number) => `shop-pr-${number}\n`).join(''));
}

async function setUp(reader: Reader): Promise<void> {
  const { lab } = reader;
  const [servers = ''] = readFileSync('examples/cluster.yaml', 'utf8').split('dns_providers:');
  const files = { ...APPLICATION, 'testing.env': TESTING_ENV, 'cluster.yaml': lab.adapt(servers) };
  for (const [name, text] of Object.entries(files)) await reader.write(name, text);
  const [database] = stepsToRun('database').filter(({ kind }) => kind === 'compose');
  const staging = stepsToRun('ci').filter(({ kind }) => kind === 'compose');
  await reader.edit(database?.text ?? assert.fail());
  await reader.edit(MIGRATION);
  await reader.edit('x-skein: { backup: { to: vault } }');
  for (const { text } of staging) await reader.edit(text);
  await reader.saveKeys({ ...lab.accounts, 'passphrase.txt': 'for this test only\n' });
  await lab.laptop.write('/usr/local/bin/gh', GH, '755');
  for (const name of ['deploy', 'remove', 'sweep'] as const)
    await lab.laptop.write(`${name}.sh`, scriptOf(name));
  for (const server of [1, 2, 3]) await addAlias(reader, server);
  await reader.type(`git init -qb main; ${COMMIT}
    skein cluster apply --create
    for stack in shop shop-staging; do openssl rand -hex 16 | skein env set --stack $stack DB_PASSWORD; done`);
  await reader.type('skein deploy shop');
  await reader.type('skein deploy shop-staging; skein cert root > ~/root.pem');
  await reader.type('skein backup create shop; skein backup create shop-staging');
  await reader.type(`${curl(PRODUCTION, 'tea')} -X PUT`, { prints: /^version 1: tea$/m });
  await reader.type(
    'skein alert add team --type json --after 10s --url-file ~/shop-keys/slack-url.txt',
  );
}

async function guide(reader: Reader): Promise<void> {
  await reader.upTo('skein deploy');
  await reader.type(COMMIT);
  await reader.run('skein deploy', { prints: /^https:\/\/shop-pr-1\.preview\.test$/m });
  await reader.type(curl(hostOf(1)), { prints: /^version 1: sample$/m });
  await reader.run('stack ls', {
    prints:
      /^shop-staging .*\n\nPREVIEW .*\nshop-pr-1 +https:\S+ +[\da-f]{7} +\d+ \w+ +4 +serving$/m,
  });
  await reader.run('skein logs', { prints: /listening/, waits: true });
}

async function codingAgent(reader: Reader): Promise<void> {
  await reader.turnTo('docs/operate/access.md', 'Coding agents');
  await reader.type(
    String.raw`printf 'Host %s\nHostName 203.0.113.1\nIdentityFile ~/.ssh/%s\nIdentitiesOnly yes\n' agent-read{,} agent-try{,} >> ~/.ssh/config`,
  );
  await reader.run('stack ps', { prints: /^\{.*"shop_db\.1".*\}$/m });
  await reader.run('problems');
  await reader.run('skein logs', { prints: /listening/ });
  await reader.run('skein deploy', { prints: /^https:\/\/shop-pr-agent\.preview\.test$/m });
  const [reads, tries] = [
    'SKEIN_SOCKET=ssh://root@agent-read',
    'SKEIN_SOCKET=ssh://root@agent-try',
  ];
  for (const env of [reads, tries])
    await reader.type('skein service restart shop_web', {
      env,
      code: 1,
      prints: /with token agent-/,
    });
  const remove = 'skein stack rm --volumes shop-pr-agent';
  await reader.inline(remove, { env: tries, code: 1, prints: /shop-pr-agent_pgdata[^]*Add --yes/ });
  await reader.type(`${remove} --yes`, { env: tries });
}

async function twoPreviews(reader: Reader): Promise<void> {
  for (const number of [2, 3]) {
    await commitVersion(reader, `pr${number}`);
    await job(reader, 'deploy', number);
    await reader.type('tail -n 1 ~/gh.log', {
      prints: new RegExp(`statuses/head .*target_url=https://shop-pr-${number}.preview.test\n`),
    });
    await reader.type(`${curl(hostOf(number), `order${number}`)} -X PUT`);
  }
  await reader.type([hostOf(2), hostOf(3), PRODUCTION].map((host) => curl(host)).join('\n'), {
    prints: /^version pr2: order2 sample\nversion pr3: order3 sample\nversion 1: tea\n$/,
  });
  const password = (stack: string): Promise<string> =>
    reader.type(`skein exec ${stack}_db -- cat /run/secrets/db_password`);
  assert.notEqual(await password('shop-pr-2'), await password('shop'));
  await assertPreviews(reader, [2, 3]);
}

async function otherCommands(reader: Reader): Promise<void> {
  const withKey = (line: string, prints: RegExp, more: Expected = {}): Promise<string> =>
    reader.type(line, { env: KEY, prints, ...more });
  await withKey('skein stack diff shop-pr-2', /Variables: 2 from the cluster/);
  await withKey('skein run shop-pr-2_web -- wget -qO- http://web:8000/', /order2 sample/);
  await commitVersion(reader, 'undeployed');
  await withKey('skein run --build shop-pr-2_web -- cat /app/server.js', /version undeployed/);
  await withKey('cd /; skein logs shop-pr-2_web', /listening/, { waits: true });
  await withKey('cd /; skein stack ps shop-pr-2', /shop-pr-2_db\.1/);
  await withKey('cd /; skein rollback shop-pr-2', /^https:\/\/shop-pr-2\.preview\.test$/m);
  await reader.type(curl(hostOf(2)), { prints: /^version timed0: order2 sample$/m });
  for (const line of ['deploy shop-staging', 'stack rm --volumes --yes shop', 'logs shop_web'])
    await withKey(`skein ${line}`, /token ci-previews|not found/, { code: 1 });
}

/** The two take turns to go first, because the second finds the build's layers. */
async function measure(reader: Reader, t: TestContext): Promise<void> {
  await reader.type(`ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/ci-staging
    skein token create ci-staging --role deployer --stack shop-staging --ssh-key ~/.ssh/ci-staging.pub
    printf 'Host staging\\nHostName 203.0.113.1\\nIdentityFile ~/.ssh/ci-staging\\nIdentitiesOnly yes\\n' >> ~/.ssh/config`);
  // With the same services, including the seed job.
  await reader.type(
    `sed 's/routes: .*/routes: !override [staging.example.com]/' preview.yaml > staging.yaml; ${COMMIT}`,
  );
  const targets = [
    { stack: 'shop-pr-2', host: hostOf(2), env: KEY },
    { stack: 'shop-staging', host: 'staging.example.com', env: 'SKEIN_SOCKET=ssh://root@staging' },
  ];
  await reader.type('skein deploy shop-staging');
  for (const [at, { stack, host, env }] of [...targets, ...targets.toReversed()].entries()) {
    await commitVersion(reader, `timed${at}`);
    const startMs = performance.now();
    await reader.type(`skein deploy ${stack} --prune; ${curl(host)}`, {
      env,
      prints: new RegExp(`^version timed${at}:`, 'm'),
    });
    t.diagnostic(`a small change to ${stack}: ${Math.round(performance.now() - startMs)} ms`);
  }
}

/** With cgroup v1, the lab's engines cannot limit memory, so the test applies the service's limit to its container. */
async function enforceMemoryLimit(reader: Reader, service: string, undo: Undo): Promise<void> {
  const spec = await reader.type(`skein service inspect --format json ${service}`);
  const limit = Number(/"memoryBytes":"?(\d+)/.exec(spec)?.[1]);
  assert.equal(limit, 2 ** 30);
  for (const server of reader.lab.servers) {
    const id = (await server.sh('docker ps -q --no-trunc -f "name=$1"', service)).trim();
    if (id === '' || (await server.sh('docker info -f {{.MemoryLimit}}')).includes('true'))
      continue;
    const { membersFile } = new MemoryCgroup('preview', limit, undo);
    const [members = assert.fail()] = globSync(
      `${cgroupRoot()}/skein-host-*/docker/${id}/cgroup.procs`,
    );
    for (const pid of readFileSync(members, 'utf8').trim().split('\n'))
      writeFileSync(membersFile, pid);
  }
}

async function crashAndLeak(reader: Reader, undo: Undo): Promise<void> {
  await enforceMemoryLimit(reader, 'shop-pr-3_web', undo);
  const { laptop, webhook, adapt } = reader.lab;
  const stop = new AbortController();
  const answers: string[] = [];
  async function visit(): Promise<void> {
    while (!stop.signal.aborted) {
      const line = adapt(curl(PRODUCTION, '', 1 + (answers.length % 3)));
      const { stdout, stderr } = await laptop.try('sh', '-c', `${line} --cacert root.pem`);
      answers.push(stdout + stderr);
      await sleep(200);
    }
  }
  const visits = visit();
  try {
    await reader.type(`${curl(hostOf(2), 'crash')} || true; ${curl(hostOf(3), 'leak')}`);
    await reader.type('skein service ps --no-trunc shop-pr-3_web', {
      prints: /exit \(137\)|out of memory/i,
      waits: true,
    });
    await reader.type('skein problems', { prints: /crashing.*shop-pr-2_web/, waits: true });
    // An outage of another stack would be sent by then.
    await sleep(40_000);
  } finally {
    stop.abort();
    await visits;
  }
  assert.deepEqual(new Set(answers), new Set(['version 1: tea\n']));
  assert.deepEqual(webhook.messages('/team').flatMap(changesOf), []);
}

/** Refused files take no place. A failed build leaves a preview without services, which counts. */
async function sixthPreview(reader: Reader): Promise<void> {
  await reader.type("sed -i 's/^  web:$/&\\n    ports: [8000:8000]/' compose.yaml");
  await job(reader, 'deploy', 4, { code: 1, prints: /ports: !reset/ });
  await assertPreviews(reader, [2, 3]);
  await reader.type("git checkout compose.yaml; echo 'COPY missing /' >> Dockerfile");
  for (const number of [4, 5, 6]) await job(reader, 'deploy', number, { code: 1 });
  await reader.type('git checkout Dockerfile');
  await job(reader, 'deploy', 7, {
    code: 1,
    prints: /shop-pr-2, shop-pr-3, shop-pr-4, shop-pr-5(?:,| and) shop-pr-6/,
  });
  await job(reader, 'remove', 7);
  await reader.type('echo 3 > ~/open');
  await job(reader, 'sweep');
  await assertPreviews(reader, [3]);
}

async function assertGone(reader: Reader, number: number): Promise<void> {
  const prints = new RegExp(`^(?![^]*shop-pr-${number})`);
  const lists = ['stack', 'service', 'network', 'secret', 'volume', 'image'];
  await reader.type(lists.map((kind) => `skein ${kind} ls`).join('\n'), { prints });
  for (const server of reader.lab.servers) {
    await until(`the engine has nothing of preview ${number}`, WAIT_MS, async () =>
      prints.test(await server.sh('docker ps -a; docker volume ls; docker network ls')),
    );
  }
}

async function overtakenDeploy(reader: Reader): Promise<void> {
  await commitVersion(reader, 'pr8');
  await Promise.all([
    job(reader, 'deploy', 8),
    reader
      .type('skein stack ls', { prints: /^shop-pr-8 .* [1-4] /m, waits: true })
      .then(() => job(reader, 'remove', 8, { prints: /waiting for the deploy/ })),
  ]);
  await assertGone(reader, 8);
}

const serverOf = ({ lab }: Reader, number: string | undefined) =>
  lab.servers[Number(number) - 1] ?? assert.fail();

/** An upgrade restarts each manager too, and one of them is the leader. */
async function restarts(reader: Reader): Promise<void> {
  const tasks = (): Promise<string> =>
    reader.type('skein stack ps -q -f desired-state=running shop-pr-3 2>/dev/null', { env: KEY });
  const before = await tasks();
  assert.notEqual(before, '');
  for (const server of reader.lab.servers) {
    await server.sh('systemctl restart skein-manager');
    await reader.type('skein node ls', {
      prints: /^(?=[^]*leader)(?![^]*unreachable)(?:[^]*?ready){3}/,
      waits: true,
    });
  }
  assert.equal(await tasks(), before);
  await assertPreviews(reader, [3]);
  await reader.type(curl(hostOf(3)), { prints: /^version pr3: order3 sample$/m, waits: true });
}

async function downNode(reader: Reader): Promise<void> {
  await job(reader, 'deploy', 9);
  const volumes = await reader.type('skein volume ls');
  const server = serverOf(reader, /^shop-pr-9_pgdata +server(\d)/m.exec(volumes)?.[1]);
  await server.sh('systemctl stop skein-manager');
  await reader.type('skein node ls', { prints: / down /, waits: true });
  await job(reader, 'remove', 9, { code: 1, prints: /shop-pr-9_pgdata[^]*Run the command again/ });
  await assertPreviews(reader, [3, 9]);
  // This shows that the alert works.
  await until('the node is reported', WAIT_MS, () =>
    reader.lab.webhook
      .messages('/team')
      .flatMap(changesOf)
      .some((text) => text.startsWith('+node-down')),
  );
  await server.sh('systemctl start skein-manager');
  await reader.type('skein node ls', { prints: /(?:[^]*?ready){3}/, waits: true });
  await job(reader, 'sweep', 0, { waits: true });
  await assertGone(reader, 9);
}

async function restore(reader: Reader): Promise<void> {
  const { lab } = reader;
  await reader.type('skein backup create shop', { waits: true });
  await reader.type('skein backup ls', { prints: /^(?![^]*shop-pr-)/ });
  for (const server of lab.servers) server.kill();
  await lab.addServers(1);
  await addAlias(reader, 4);
  await reader.type(
    "sed -i '/@203.0.113.2:/d; /@203.0.113.3:/d; s/@203.0.113.1:/@203.0.113.4:/' cluster.yaml",
  );
  const output = await reader.type('skein cluster apply --restore vault', { code: 1 });
  const [, steps = assert.fail(output)] = output.split('Left to you');
  for (const line of commandsIn(steps)) await reader.type(`skein ${line}`);
  const env = 'SKEIN_SOCKET=ssh://root@ci4';
  await reader.type('skein stack ls', { env, prints: /^shop-pr-3 /m, waits: true });
  await job(reader, 'remove', 3, { env: `${env} NUMBER=3` });
  await assertPreviews(reader, [], env);
  await job(reader, 'deploy', 3, { env: `${env} NUMBER=3` });
  await reader.type(curl(hostOf(3), '', 4), { prints: /: sample$/m });
}

const missing = missingCommands('git', 'curl', 'openssl');
const skip = whyNoLaptop() ?? (missing.length > 0 && `needs ${missing.join(', ')}`);

test('previews beside production', { skip, timeout: 2_400_000 }, async (t) => {
  using undo = new Undo();
  const lab = await bootGuideLab(undo, 3);
  const reader = new Reader(lab, (text) => t.diagnostic(text));
  reader.enterProject('shop');
  const steps = {
    'the cluster has production and staging': setUp,
    'the guide works': () => reader.follow('previews', guide),
    'a coding agent reads production, and changes only a preview': codingAgent,
    'two previews serve their own code and data': twoPreviews,
    'a small change is timed against staging': () => measure(reader, t),
    "the key's other commands reach a preview, and no other stack": otherCommands,
    'a crash and a leak cost production no request and no alert': () => crashAndLeak(reader, undo),
    'the sixth preview is refused, and the nightly job makes room': sixthPreview,
    'a removal that overtakes a deploy leaves nothing': overtakenDeploy,
    'previews and their key survive elections and restarts': restarts,
    'a removal fails while a node is down, and is completed later': downNode,
    'previews and their key survive a restore': restore,
  };
  for (const [title, step] of Object.entries(steps)) {
    try {
      await step(reader);
      t.diagnostic(`done: ${title}`);
    } catch (cause) {
      throw new Error(`failed: ${title}\n${await lab.describe()}`, { cause });
    }
  }
});
