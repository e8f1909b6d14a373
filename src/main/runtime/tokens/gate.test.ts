import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DIGEST_LABEL, digestOf } from '../../../shared/client/deploy/versions.ts';
import { HIDDEN } from '../../../shared/client/redact.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { noLeader } from '../../../shared/rpc/unavailable.ts';
import { ListSecretsResponse } from '../../../shared/wire/gen/control.ts';
import { MESSAGES } from '../../../shared/wire/gen/descriptor.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ProblemList } from '../../../shared/wire/gen/problems.ts';
import { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import { open } from '../../cluster/store/testing/store-kit.ts';
import { realEnv } from '../../env.ts';
import { holdBackups, resumeBackups } from '../../workloads/volumes/backups/hold.ts';
import { CALLS_PER_TOKEN_MAX, TokenGate, type TokenGateOptions } from './gate.ts';
import { newBearer, secretFor } from './stored.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';
import { TokenPools } from './pools.ts';

const resolved = (): Promise<void> => Promise.resolve();

async function gateFor(role: string, options: Partial<TokenGateOptions>, allow: string[] = []) {
  const store = open().store;
  const bearer = newBearer();
  const { secret, token } = secretFor(bearer, ApiToken.create({ name: 't', role, allow }));
  await store.update((tx) => tx.secrets.create(secret));
  const gate = new TokenGate({
    store,
    nowMs: () => 0,
    confirmRead: resolved,
    next: resolved,
    ...options,
  });
  const { signal } = new AbortController();
  return {
    call: ({ path }: { path: string }, write: LocalCall['write'] = resolved) =>
      gate.call(bearer, { path, request: new Uint8Array(), metadata: [], signal, write }),
    store,
    token,
    remove: () => store.update((tx) => tx.secrets.remove(token.id)),
  };
}

test('[TOK2] an unknown role grants nothing', async () => {
  const { call } = await gateFor('auditor', {});
  await assert.rejects(call(SERVICES.Operations.Status), { code: Code.PERMISSION_DENIED });
});

test('[TOK90] a restored token works only after the hold, and the hold of an older version has none', async () => {
  const { call, store, token } = await gateFor('admin', {});
  await store.update((tx) => holdBackups(tx, 'older'));
  await call(SERVICES.Operations.Status);
  await store.update((tx) => holdBackups(tx, 'hold', { tokenIds: [token.id] }));
  await assert.rejects(call(SERVICES.Operations.Status), /only after "skein backup resume"/);
  await store.update((tx) => resumeBackups(tx, realEnv));
  await call(SERVICES.Operations.Status);
});

test('[TOK2] a refusal names the lowest role that is enough', async () => {
  const { call } = await gateFor('operator', {});
  await assert.rejects(call(SERVICES.Variables.GetVariables), /needs the role deployer or admin$/);
  await assert.rejects(call(SERVICES.Variables.SetVariables), /needs the role admin$/);
});

test('[POOL15] only an admin changes a volume pool', async () => {
  const { ChangePool } = SERVICES.Volumes;
  for (const role of ['viewer', 'operator', 'deployer']) {
    const { call } = await gateFor(role, {});
    await assert.rejects(call(ChangePool), { code: Code.PERMISSION_DENIED }, role);
  }
  await assert.doesNotReject((await gateFor('admin', {})).call(ChangePool));
});

test('[TOK3] every hidden field exists in the schema', () => {
  for (const [type, fields] of Object.entries(HIDDEN)) {
    const rows = MESSAGES[type] ?? MESSAGES[`docker.swarmkit.v1.${type}`] ?? assert.fail(type);
    for (const field of Object.keys(fields)) {
      assert.ok(
        rows.some(([, key, , , label]) => key === field && !label.startsWith('oneof')),
        `${type}.${field}`,
      );
    }
  }
});

test("[TOK3] only an admin gets the hash of a secret's data", async () => {
  const labels = { team: 'shop', [DIGEST_LABEL]: digestOf(Buffer.from('password')) };
  const listed = ListSecretsResponse.create({ secrets: [{ spec: { annotations: { labels } } }] });
  const seen: unknown[] = [];
  for (const role of ['viewer', 'operator', 'admin']) {
    const { call } = await gateFor(role, {
      next: ({ write }) => write(ListSecretsResponse.encode(listed)),
    });
    await call(SERVICES.Control.ListSecrets, async (bytes) => {
      seen.push({ ...ListSecretsResponse.decode(bytes).secrets[0]?.spec.annotations.labels });
    });
  }
  assert.deepEqual(seen, [{ team: 'shop' }, { team: 'shop' }, labels]);
});

test('[TOK35] the output of a check needs the permission logs', async () => {
  const error = 'web.1: dockerexec: unhealthy container';
  const reason = `${error}; last check: "password"`;
  const next: TokenGateOptions['next'] = ({ write }) =>
    write(ProblemList.encode(ProblemList.create({ problems: [{ reason }] })));
  const seen: unknown[] = [];
  for (const [role = '', ...allow] of [['viewer'], ['viewer', 'logs'], ['deployer'], ['admin']]) {
    const { call } = await gateFor(role, { next }, allow);
    await call(SERVICES.Problems.WatchProblems, async (bytes) => {
      seen.push(ProblemList.decode(bytes).problems[0]?.reason);
    });
  }
  assert.deepEqual(seen, [`${error} (details hidden)`, reason, reason, reason]);
});

test('[TOK35] a command that could not start is hidden from the roles that see no commands', async () => {
  const error = 'starting container failed: exec';
  const reason = `${error}: "redis-server --requirepass password": executable file not found`;
  const next: TokenGateOptions['next'] = ({ write }) =>
    write(ProblemList.encode(ProblemList.create({ problems: [{ reason }] })));
  const roles = [['viewer'], ['viewer', 'logs'], ['operator'], ['deployer'], ['admin']];
  const seen: unknown[] = [];
  for (const [role = '', ...allow] of roles) {
    const { call } = await gateFor(role, { next }, allow);
    await call(SERVICES.Problems.WatchProblems, async (bytes) => {
      seen.push(ProblemList.decode(bytes).problems[0]?.reason);
    });
  }
  const hidden = `${error} (details hidden)`;
  assert.deepEqual(seen, [hidden, hidden, hidden, reason, reason]);
});

test('[TOK5] a response that becomes ready after its token was removed is not sent', async () => {
  const gate = await gateFor('viewer', {
    next: async ({ write }): Promise<void> => {
      await gate.remove();
      await write(new Uint8Array());
    },
  });
  const called = gate.call(SERVICES.Control.ListServices, () => assert.fail('it was sent'));
  await assert.rejects(called, { code: Code.UNAUTHENTICATED });
});

test('[TOK7] without a quorum, even an admin gets no logs', async () => {
  const { call } = await gateFor('admin', { confirmRead: () => Promise.reject(noLeader()) });
  await call(SERVICES.Operations.Status);
  await assert.rejects(call(SERVICES.Logs.SubscribeLogs), { message: noLeader().message });
});

test('[TOK8] calls past the limit are refused until one ends', async () => {
  const answered = Promise.withResolvers<void>();
  const { call } = await gateFor('viewer', { next: () => answered.promise });
  const calls = Array.from({ length: CALLS_PER_TOKEN_MAX }, () => call(SERVICES.Control.ListNodes));
  await assert.rejects(call(SERVICES.Control.ListNodes), { code: Code.RESOURCE_EXHAUSTED });
  answered.resolve();
  await Promise.all(calls);
  await call(SERVICES.Control.ListNodes);
});

test('[TOK20] one token gets half of a pool, and all tokens three quarters', async () => {
  const { ReadHistory } = SERVICES.Events;
  const answered = Promise.withResolvers<void>();
  const { call } = await gateFor('viewer', { next: () => answered.promise });
  const calls = Array.from({ length: CALL_POOLS.history / 2 }, () => call(ReadHistory));
  await assert.rejects(call(ReadHistory), /cannot open more history streams: token t has 16/);
  answered.resolve();
  await Promise.all(calls);
  await call(ReadHistory);

  const pools = new TokenPools();
  const take = (id: number): unknown => pools.take({ id: String(id), name: '' }, ReadHistory.path);
  for (let id = 0; id < CALL_POOLS.history * 0.75; id += 1) take(id);
  assert.throws(() => take(-1), { code: Code.RESOURCE_EXHAUSTED });
});
