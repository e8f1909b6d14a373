/** Whose certificate is believed, by a listener and by who connects to one. */
import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { certificateRequest, newKey, OID } from '../../base/x509/certificates.ts';
import * as der from '../../base/x509/core/der.ts';
import { formatPem, parsePem } from '../../base/x509/core/pem.ts';
import { RootCa } from '../ca/root.ts';
import { extension, resigned } from '../ca/testing/resigned.ts';
import { silentLog } from '../../log.ts';
import { Role } from './authorise.ts';
import { Channel } from './client.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { type Credentials, type Listener, listenTcp } from './listener.ts';
import { implement } from './service.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const CODE_SIGNING = '1.3.6.1.5.5.7.3.3';
const POLICY_CONSTRAINTS = '2.5.29.36';
const organization = 'cluster1';

/** The key of a root, which a root of a test always has. */
const keyOf = ({ keyPem }: RootCa): string => keyPem ?? assert.fail('a root without its key');

const uses = (...oids: readonly string[]): Readonly<Record<string, Uint8Array>> => ({
  [OID.EXTENDED_KEY_USAGE]: extension(
    OID.EXTENDED_KEY_USAGE,
    der.sequence(...oids.map((oid) => der.oid(oid))),
  ),
});

const ZERO = der.integer(Uint8Array.of(0));
const ONE = der.integer(Uint8Array.of(1));

const authority = (...fields: readonly Uint8Array[]): Readonly<Record<string, Uint8Array>> => ({
  [OID.BASIC_CONSTRAINTS]: extension(OID.BASIC_CONSTRAINTS, der.sequence(...fields), true),
});

/** Other bits of the signature, and all else as it was. */
function tampered(pem: string): string {
  const [block = assert.fail()] = parsePem(pem);
  const bytes = Buffer.from(block.der);
  bytes.writeUInt8((bytes.at(-1) ?? 0) ^ 1, bytes.length - 1);
  return formatPem('CERTIFICATE', bytes);
}

describe('the certificate of a peer', () => {
  let old: RootCa;
  let next: RootCa;
  let middle: RootCa;
  /** The next root as signed by the old one. */
  let crossPem: string;
  let keyPem: string;
  let calls = 0;

  before(async () => {
    const nowMs = Date.now();
    old = await RootCa.create(nowMs);
    next = await RootCa.create(nowMs);
    middle = await RootCa.create(nowMs);
    crossPem = resigned(next.certificatePem, keyOf(old));
    keyPem = await newKey();
  });

  const leaf = (root: RootCa, role: Role, nowMs = Date.now()): string => {
    const name = { nodeId: 'node1', organization, role };
    return root.issue(certificateRequest(keyPem), name, { nowMs, expiryMs: HOUR_MS });
  };

  /** As Docker issues it while it replaces the old root. */
  const signed = (role: Role): string => leaf(next, role) + crossPem;

  const holding = (certificatePem: string, trusted: RootCa = old): Credentials => ({
    certificatePem,
    keyPem,
    rootPem: trusted.certificatePem,
  });

  const listen = (credentials: Credentials): Promise<Listener> =>
    listenTcp({
      host: '127.0.0.1',
      port: 0,
      credentials,
      services: [
        implement('Dispatcher', {
          Heartbeat: () => {
            calls += 1;
            return { period: { seconds: 1, nanos: 0 } };
          },
        }),
      ],
      policy: { organization, isRemoved: () => false },
      log: silentLog,
    });

  /** One call of a worker to a manager. */
  async function call(
    address: string,
    identity: Credentials | undefined,
    rootPem = identity?.rootPem ?? old.certificatePem,
  ): Promise<unknown> {
    const shown = identity === undefined ? {} : { identity };
    using channel = new Channel({ to: 'manager', address, rootPem, ...shown });
    return await channel.service('Dispatcher').Heartbeat({});
  }

  test('while a root is replaced, is of the old one, or of the new one signed by the old', async () => {
    const { MANAGER, WORKER } = Role;
    for (const manager of [
      holding(leaf(old, MANAGER)),
      holding(signed(MANAGER)),
      holding(signed(MANAGER), next),
    ]) {
      await using listener = await listen(manager);
      for (const worker of [
        holding(leaf(old, WORKER)),
        holding(signed(WORKER)),
        holding(signed(WORKER), next),
      ]) {
        const fits = (one: Credentials, other: Credentials): boolean =>
          one.rootPem === old.certificatePem || other.certificatePem.includes(crossPem);
        const answer = call(listener.address, worker);
        if (fits(manager, worker) && fits(worker, manager)) await answer;
        else await assert.rejects(answer, { code: Code.UNAVAILABLE });
      }
    }
  });

  /** What neither side believes, made for a node of this role. */
  const refused: Readonly<Record<string, (role: Role) => string | Promise<string>>> = {
    'of another cluster': async (role) => leaf(await RootCa.create(Date.now()), role),
    'of another cluster, with its root': async (role) => {
      const foreign = await RootCa.create(Date.now());
      return leaf(foreign, role) + foreign.certificatePem;
    },
    'with a next root that only signed itself': (role) => leaf(next, role) + next.certificatePem,
    'with a next root that somebody else signed': async (role) =>
      leaf(next, role) + resigned(next.certificatePem, await newKey()),
    'that has expired': (role) => leaf(old, role, Date.now() - DAY_MS),
    'that is not valid yet': (role) => leaf(old, role, Date.now() + DAY_MS),
    'that was tampered with': (role) => tampered(leaf(old, role)),
    'for other uses': (role) => resigned(leaf(old, role), keyOf(old), uses(CODE_SIGNING)),
    'whose key may not sign in a handshake': (role) =>
      resigned(leaf(old, role), keyOf(old), {
        [OID.KEY_USAGE]: extension(OID.KEY_USAGE, der.bits(Uint8Array.of(0b0100_0000), 6), true),
      }),
    'with a limit that nobody here knows': (role) =>
      resigned(leaf(old, role), keyOf(old), {
        [POLICY_CONSTRAINTS]: extension(POLICY_CONSTRAINTS, der.sequence(), true),
      }),
    'signed by a node': (role) => {
      const node = leaf(old, Role.MANAGER);
      return resigned(leaf(old, role), keyPem) + node;
    },
    'of a root that is no authority by the old one’s word': (role) =>
      leaf(next, role) + resigned(next.certificatePem, keyOf(old), authority()),
    'of a root below one that may have none below it': (role) =>
      leaf(next, role) +
      resigned(next.certificatePem, keyOf(middle)) +
      resigned(middle.certificatePem, keyOf(old), authority(der.boolean(true), ZERO)),
    'of a root for other uses': (role) =>
      leaf(next, role) + resigned(next.certificatePem, keyOf(old), uses(CODE_SIGNING)),
  };
  for (const [which, made] of Object.entries(refused)) {
    test(`${which} is refused, before any call`, async () => {
      const worker = holding(await made(Role.WORKER));
      await using listener = await listen(holding(leaf(old, Role.MANAGER)));
      const callsBefore = calls;
      await assert.rejects(call(listener.address, worker), { code: Code.UNAVAILABLE });
      await using fake = await listen(holding(await made(Role.MANAGER)));
      const asked = call(fake.address, holding(leaf(old, Role.WORKER)));
      await assert.rejects(asked, {
        code: Code.UNAVAILABLE,
        message: /^cannot connect to .*certif/,
      });
      assert.equal(calls, callsBefore);
      await call(listener.address, holding(leaf(old, Role.WORKER)));
      assert.equal(calls, callsBefore + 1);
    });
  }

  test('may have more than one authority below the root', async () => {
    const chain =
      leaf(next, Role.WORKER) +
      resigned(next.certificatePem, keyOf(middle)) +
      resigned(middle.certificatePem, keyOf(old), authority(der.boolean(true), ONE));
    await using listener = await listen(holding(leaf(old, Role.MANAGER)));
    await call(listener.address, holding(chain));
  });

  test('must have the key usage of its side, client or server', async () => {
    await using listener = await listen(holding(leaf(old, Role.MANAGER)));
    const only = (oid: string, role: Role): Credentials =>
      holding(resigned(leaf(old, role), keyOf(old), uses(oid)));
    await call(listener.address, only(OID.CLIENT_AUTH, Role.WORKER));
    const wrong = call(listener.address, only(OID.SERVER_AUTH, Role.WORKER));
    await assert.rejects(wrong, { code: Code.UNAVAILABLE });
    await using server = await listen(only(OID.SERVER_AUTH, Role.MANAGER));
    await call(server.address, holding(leaf(old, Role.WORKER)));
    await using client = await listen(only(OID.CLIENT_AUTH, Role.MANAGER));
    await assert.rejects(call(client.address, holding(leaf(old, Role.WORKER))), /TLS server/);
  });

  test('must be a manager’s if a manager is dialed, and a caller without one is denied', async () => {
    await using worker = await listen(holding(leaf(old, Role.WORKER)));
    await assert.rejects(call(worker.address, holding(leaf(old, Role.WORKER))), /swarm-manager/);
    await using manager = await listen(holding(leaf(old, Role.MANAGER)));
    await assert.rejects(call(manager.address, undefined), { code: Code.PERMISSION_DENIED });
  });
});
