/** Runs a deploy that takes the place of a Compose project, and says what is left after its end (MOVE9). */
import type { Clock, Control } from '../../../shared/client/cluster.ts';
import { requireAccepted } from '../../../shared/client/deploy/apply/apply.ts';
import type { StackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import type { Plan } from '../../../shared/client/deploy/steps.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import { asCommandError } from '../command-error.ts';
import { Handover } from './handover.ts';
import type { Host } from './host.ts';

export type Move = { readonly moveIn: MoveIn; readonly host: Host };

type Context = Move & {
  readonly cluster: { readonly clock: Clock; readonly control: Pick<Control, 'ListServices'> };
  readonly lock: StackLock;
  /** Plans as a client that cannot make a move. */
  readonly replan: () => Promise<Plan>;
};

const REPORT_WAIT_MS = 30_000;
const POLL_MS = 100;
/** A CI job that is cancelled gets the second. */
const INTERRUPTS = ['SIGINT', 'SIGTERM'] as const;

/** The leader places a task by the node's report, which must have the copies by then. */
async function awaitAccepted({ cluster, lock, replan }: Context): Promise<void> {
  const deadlineMs = cluster.clock.nowMs() + REPORT_WAIT_MS;
  for (;;) {
    const plan = await resuming(cluster, replan, lock);
    if (plan.refusals.length === 0 || cluster.clock.nowMs() > deadlineMs)
      return requireAccepted(plan);
    await cluster.clock.sleep(POLL_MS);
  }
}

function wayBack({ lock: { stack }, moveIn: { hostname, copies } }: Context): readonly string[] {
  const volumes = copies.map(({ volume }) => volume).join(', ');
  const loss = volumes === '' ? '' : `. That loses what the services have written to ${volumes}`;
  return [
    `Docker Compose's containers on node ${hostname} may be stopped, and have no restart policy. To continue, deploy again`,
    `To go back, run "skein stack rm ${stack}", and then "docker compose up -d --force-recreate" on that node${loss}`,
  ];
}

/** An earlier attempt may have created services, which write to the same data or to a copy. */
async function afterFailure(context: Context, handover: Handover): Promise<readonly string[]> {
  const { cluster, lock, moveIn } = context;
  try {
    const { services } = await resuming(cluster, () => cluster.control.ListServices({}), lock);
    if (ofStack(lock.stack, services).length > 0) return wayBack(context);
    await resuming(cluster, lock.confirm, lock);
    await handover.undo();
    return [`Docker Compose's containers on node ${moveIn.hostname} are as before the deploy`];
  } catch (error) {
    return [...whyOf(error).split('\n'), ...wayBack(context)];
  }
}

/** @param deploy calls `beforeSteps` when everything is prepared and the user has agreed */
export async function deployAround(
  context: Context,
  deploy: (beforeSteps: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { cluster, lock, host, moveIn } = context;
  const note = (text: string): void => lock.onNote?.(text);
  const interrupt = new AbortController();
  const onInterrupt = (): void => {
    note('Interrupted; undoing the move. Another Ctrl-C can leave the application down');
    interrupt.abort(new ClientError('interrupted', 'the deploy was interrupted'));
  };
  const handover = new Handover(host, moveIn, async () => {
    await resuming(cluster, lock.confirm, lock);
    interrupt.signal.throwIfAborted();
  });
  let isHandedOver = false;
  try {
    await deploy(async () => {
      for (const name of INTERRUPTS) process.once(name, onInterrupt);
      try {
        await handover.run(note);
        await awaitAccepted(context);
        interrupt.signal.throwIfAborted();
      } catch (error) {
        if (handover.hasBegun) for (const line of await afterFailure(context, handover)) note(line);
        // It is no failure of a release, whose closing lines would call the application down.
        throw asCommandError(interrupt.signal.reason ?? error) ?? error;
      } finally {
        for (const name of INTERRUPTS) process.off(name, onInterrupt);
      }
      isHandedOver = true;
    });
  } catch (error) {
    if (isHandedOver) for (const line of wayBack(context)) note(line);
    throw error;
  }
  note(`Check your data, and then run "docker compose down" on node ${moveIn.hostname}`);
  note('Make sure that no CI job or systemd unit runs "docker compose up" there again');
  note('If a tag has moved, the next deploy with --yes can upgrade its service');
}
