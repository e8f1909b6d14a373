/** `--default-addr-pool`, of the commands that can start a cluster. */
import { BLOCK_PREFIX, NEW_CLUSTER_POOL } from '../../../shared/model/networks/address-pools.ts';
import { formatSubnet, parseSubnet } from '../../../shared/model/addresses.ts';
import { CommandError, ExitCode } from '../command-error.ts';

export const ADDRESS_POOL_FLAG = {
  description: `Address pool from which a new cluster allocates network subnets; repeatable (default: ${NEW_CLUSTER_POOL})`,
  multiple: true,
  multipleNonGreedy: true,
} as const;

/** @throws CommandError that names the flag */
export const addressPoolsOf = (texts: readonly string[] = []): readonly string[] =>
  texts.map((text) => {
    const subnet = parseSubnet(text);
    if (subnet?.family === 4 && subnet.prefix <= BLOCK_PREFIX) return formatSubnet(subnet);
    throw new CommandError(
      `--default-addr-pool ${text}: expected a subnet of at least 256 addresses, e.g. 10.20.0.0/16`,
      ExitCode.USAGE,
    );
  });
