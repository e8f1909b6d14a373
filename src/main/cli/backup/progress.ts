/** The status of a backup or a drill, with each volume's bytes (BAK146). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { bytesText } from '../../../shared/model/data/volume-moves.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { BriefTerminal } from '../brief-terminal.ts';

const READ_EVERY_MS = 2000;

/** Shows the status until it is disposed of. */
export function showProgress(
  { clock, volumes }: Cluster,
  terminal: BriefTerminal,
  ids: readonly string[],
  step: () => string,
): Disposable {
  const ended = new AbortController();
  const { signal } = ended;
  const refresh = async (): Promise<void> => {
    await clock.sleep(READ_EVERY_MS, signal);
    const listed = await volumes.ListNamedVolumes({}, { signal });
    const parts = listed.volumes.flatMap((each) =>
      ids.includes(each.id) && each.progress
        ? `${volumeTitle(each)}: ${bytesText(each.progress)}`
        : [],
    );
    if (!signal.aborted) terminal.status([step(), ...parts].join('; '));
  };
  const follow = async (): Promise<void> => {
    while (!signal.aborted)
      await refresh().catch((error: unknown) => {
        // The command's own call reports a lost leader.
        if (!signal.aborted && !(error instanceof RpcError)) throw error;
      });
  };
  terminal.status(step());
  void follow();
  return {
    [Symbol.dispose]: () => {
      ended.abort();
      terminal.endStatus();
    },
  };
}
