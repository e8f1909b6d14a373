/** The renewal of registry logins, with a simulated registry and credential helper. */
import assert from 'node:assert/strict';
import { silentLog } from '../../../../src/main/log.ts';
import { loginsController } from '../../../../src/main/workloads/images/registries/controller.ts';
import {
  allLogins,
  loginFor,
  putLogin,
} from '../../../../src/main/workloads/images/registries/stored.ts';
import { timestampOf } from '../../../../src/shared/model/time.ts';
import { StoredRegistryLogin } from '../../../../src/shared/wire/gen/registries.ts';
import type { NewJobScenario } from './scenario.ts';

const MINUTE_MS = 60_000;
const HOSTS = ['a.example', 'b.example'];

export const logins: NewJobScenario = ({ world, store, write, count, mayInterrupt, takes }) => {
  /** When the registry issued each token. */
  const issuedMs = new Map<string, number>();
  let brokenHost = '';

  const issue = (): string => {
    const token = `token-${issuedMs.size}`;
    issuedMs.set(token, world.nowMs);
    return token;
  };
  const logIn = (host: string, helper: string): void => {
    const login = { host, helper, updatedAt: timestampOf(world.time.nowMs()) };
    const password = helper === '' ? 'typed' : issue();
    void write((tx) =>
      putLogin(tx, { id: host, ...StoredRegistryLogin.create({ login, password }) }),
    );
  };
  // Only a renewal sets a user name, and it must not follow a login without a helper.
  const typed = new Set<string>();
  store.watch(() => {
    for (const { login } of store.view(allLogins)) {
      if (typed.has(login.host) && login.username !== '')
        world.fail(new Error(`a renewal has overwritten the user's login to ${login.host}`));
      if (login.helper === '') typed.add(login.host);
      else typed.delete(login.host);
    }
  });

  return {
    pausesMs: [1000, 10 * MINUTE_MS, 60 * MINUTE_MS],
    clockErrorsMs: [0, -MINUTE_MS, MINUTE_MS],
    prepare: () => undefined,
    jobs: (term) => {
      const ranMs = new Map<string, number>();
      // A helper's failure is logged as text, which the simulation's log would take for a defect.
      const job = loginsController({ ...term, log: silentLog }, async ({ host }) => {
        if (term.env.nowMs() < (ranMs.get(host) ?? 0) + MINUTE_MS)
          world.fail(new Error(`the helper of ${host} runs twice in a minute`));
        ranMs.set(host, term.env.nowMs());
        if (host !== brokenHost) mayInterrupt(5000);
        if (world.chance(5)) world.after(1000, () => logIn(host, ''));
        await takes(5000, term.signal);
        if (host === brokenHost) throw new Error('the helper failed');
        count('a login is renewed');
        return { username: 'helper', password: issue() };
      });
      return [job];
    },
    act: () => {
      const host = world.pick(HOSTS);
      if (world.chance(30)) brokenHost = world.pick(['', host]);
      else if (!store.view((view) => loginFor(view, host)?.login.helper)) logIn(host, 'cloud');
    },
    finish: async () => {
      await world.pass(35 * MINUTE_MS);
      for (const { login, password } of store.view(allLogins)) {
        if (login.helper === '') continue;
        const isFresh = world.nowMs - (issuedMs.get(password) ?? assert.fail()) < 34 * MINUTE_MS;
        const isReported = login.host === brokenHost && login.error !== '';
        assert.ok(isFresh || isReported, `the login to ${login.host} was not renewed`);
      }
    },
  };
};
