/** The alerts' controller with problems that come and go, and webhooks that are slow or fail. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { Send } from '../../../../src/main/status/alerts/context.ts';
import { alertsController } from '../../../../src/main/status/alerts/controller.ts';
import { LeaderSender } from '../../../../src/main/status/alerts/senders.ts';
import { putAlert, stateOf } from '../../../../src/main/status/alert-records/stored.ts';
import type { Job, JobTerm, Write } from '../../../../src/main/cluster/store/controller.ts';
import { durationOf } from '../../../../src/shared/model/time.ts';
import { type AlertMessage, StoredAlert } from '../../../../src/shared/wire/gen/alerts.ts';
import { ProblemList } from '../../../../src/shared/wire/gen/problems.ts';
import type { JobScenario, JobSetting } from './scenario.ts';

const KEYS = ['a', 'b', 'c', 'd', 'e'].map((id) => `node-down/node/${id}`);
/** Longer than the longest backoff and the longest hold time together. */
const SETTLED_MS = 40 * 60_000;

/** What one alert's webhook has received. */
class Receiver {
  /** The problems that were reported and not resolved. */
  readonly open = new Set<string>();
  /** The IDs of the messages that were stored for sending. */
  readonly queued = new Set<string>();
  readonly received = new Set<string>();
  #last: { readonly id: string; readonly term: JobTerm } | undefined;

  /** ALR4. @returns whether the message is a repetition */
  receive({ id, firing, resolved }: AlertMessage, term: JobTerm): boolean {
    const last = this.#last;
    this.#last = { id, term };
    assert.ok(this.queued.has(id), 'a message is sent before it is stored');
    if (this.received.has(id)) {
      assert.ok(last?.id === id && last.term !== term, 'more than one message is repeated');
      return true;
    }
    this.received.add(id);
    for (const { key } of resolved) assert.ok(this.open.delete(key), `${key} was not open`);
    for (const { key } of firing) {
      assert.ok(!this.open.has(key), `${key} is reported twice`);
      this.open.add(key);
    }
    return false;
  }
}

export class Alerts implements JobScenario {
  readonly pausesMs = [1000, 10_000, 30_000];
  readonly clockErrorsMs = [0, -10_000, 10_000];
  readonly #setting: JobSetting;
  readonly #receivers = new Map(['ops', 'team'].map((name) => [name, new Receiver()]));
  readonly #problems = new Set<string>();
  readonly #listeners = new Set<(list: ProblemList) => void>();
  #isDown = false;

  constructor(setting: JobSetting) {
    const { store } = setting;
    this.#setting = setting;
    store.watch(() => {
      for (const [id, { queued }] of this.#receivers) {
        const { pending } = store.view((view) => stateOf(view, id));
        if (pending !== undefined) queued.add(pending.id);
      }
    });
  }

  readonly prepare: Write = (tx) => {
    for (const name of this.#receivers.keys()) {
      putAlert(tx, {
        ...StoredAlert.create({ alert: { name, after: durationOf(2000) } }),
        id: name,
      });
    }
  };

  jobs(term: JobTerm): readonly Job[] {
    const subscribe = (listener: (list: ProblemList) => void): Disposable => {
      this.#listeners.add(listener);
      listener(this.#list());
      return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
    };
    const feed = { subscribe, conditions: () => assert.fail('no service has a problem') };
    const create = (): LeaderSender => new LeaderSender(term, feed, this.#webhook(term));
    return [alertsController(term, async () => create)];
  }

  act(): void {
    const { world } = this.#setting;
    this.#isDown = world.chance(15);
    const key = world.pick(KEYS);
    if (!this.#problems.delete(key)) this.#problems.add(key);
    world.note(`problems: ${[...this.#problems].join(' ')}`);
    for (const listener of this.#listeners) listener(this.#list());
  }

  async finish(): Promise<void> {
    this.#isDown = false;
    for (const [name, { open, queued, received }] of this.#receivers) {
      const isCurrent = (): boolean =>
        isDeepStrictEqual(open, this.#problems) && queued.isSubsetOf(received);
      for (let waitedMs = 0; !isCurrent(); waitedMs += 10_000) {
        assert.ok(waitedMs < SETTLED_MS, `alert ${name} has lost a message`);
        await this.#setting.world.pass(10_000);
      }
    }
    assert.ok(this.#listeners.size <= 1, 'an earlier leader still follows the problems');
  }

  #list(): ProblemList {
    const problems = Array.from(this.#problems, (key) => ({ key, kind: 'node' }));
    return ProblemList.create({ problems });
  }

  #webhook(term: JobTerm): Send {
    const { world, count, takes, mayInterrupt } = this.#setting;
    return async ({ alert }, message, signal) => {
      mayInterrupt(2000);
      await takes(world.upTo(1000), signal);
      if (this.#isDown) {
        count('a webhook fails');
        return 'the connection was refused';
      }
      try {
        const receiver = this.#receivers.get(alert.name) ?? assert.fail();
        count(receiver.receive(message, term) ? 'an alert is repeated' : 'an alert is delivered');
      } catch (error) {
        world.fail(error);
      }
      await takes(world.upTo(1000), signal);
      return undefined;
    };
  }
}
