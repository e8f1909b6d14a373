/**
 * A raft follower in its own process. Its parent sends its options, and then queries its contents
 * and statistics.
 */
import { watchStrain, type Strain } from './strain.ts';
import { startMember, type Contents, type MemberOptions } from './member.ts';

export type ToFollower =
  | {
      readonly t: 'start';
      readonly options: Omit<MemberOptions, 'services'>;
      /**
       * Whether to monitor event-loop delay and buffer memory, which itself costs some CPU time.
       */
      readonly watched: boolean;
    }
  /** Asks for a digest of the store, once the follower has applied this raft index. */
  | { readonly t: 'contents'; readonly index: number }
  | { readonly t: 'saves' }
  | { readonly t: 'strain' };

export type FromFollower =
  | { readonly t: 'started' }
  | { readonly t: 'contents'; readonly contents: Contents }
  | { readonly t: 'saves'; readonly saves: number }
  | { readonly t: 'strain'; readonly strain: Strain };

/** How often the follower checks whether it has applied the requested index. */
const POLL_MS = 5;

const reply = (message: FromFollower): void => void process.send?.(message);

const { promise: first, resolve } =
  Promise.withResolvers<Extract<ToFollower, { readonly t: 'start' }>>();
process.on('message', (message: ToFollower) => message.t === 'start' && resolve(message));
const { options, watched } = await first;
const member = await startMember(options);
const strain = watched ? watchStrain() : undefined;
// The raft log has been created and opened, so queries can be answered from here on.
process.on('message', (message: ToFollower) => {
  if (message.t === 'saves') reply({ t: 'saves', saves: member.saved().saves });
  if (message.t === 'strain' && strain !== undefined) reply({ t: 'strain', strain: strain.stop() });
  if (message.t !== 'contents') return;
  const check = setInterval(() => {
    if (member.store.appliedIndex < message.index) return;
    clearInterval(check);
    reply({ t: 'contents', contents: member.contents() });
  }, POLL_MS);
});
process.once('disconnect', () => void member[Symbol.asyncDispose]());
reply({ t: 'started' });
