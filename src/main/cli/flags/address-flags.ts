/** `--advertise-addr` and `--public-addr`. */
import { Flags } from '@oclif/core';
import { formatAddress, parseAddress } from '../../../shared/model/addresses.ts';
import {
  DETECTED_ADDRESS_LABEL,
  PUBLIC_ADDRESS_LABEL,
} from '../../../shared/model/networks/public-addresses.ts';
import { CommandError, ExitCode } from '../command-error.ts';

type Labels = Readonly<Record<string, string>>;

/** In canonical form. @throws CommandError for anything but one host's address */
export function advertiseAddrOf(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  const address = text.includes('%') ? undefined : parseAddress(text);
  if (address !== undefined && address.value !== 0n) return formatAddress(address);
  throw new CommandError(`--advertise-addr ${text}: expected an IP address`, ExitCode.USAGE);
}

export const publicAddrFlag = {
  'public-addr': Flags.string({
    description:
      'IP addresses at which clients reach the node, separated by commas; none; or auto for those that the node finds',
  }),
};

const withoutPublicAddr = (labels: Labels): Labels =>
  Object.fromEntries(
    Object.entries(labels).filter(
      ([key]) => key !== PUBLIC_ADDRESS_LABEL && key !== DETECTED_ADDRESS_LABEL,
    ),
  );

/** Returns the flag's change to a node's labels. @throws CommandError for an invalid value */
export function publicAddrChange(text: string | undefined): (labels: Labels) => Labels {
  if (text === undefined) return (labels) => labels;
  if (text === 'auto') return withoutPublicAddr;
  const words = text.split(',').map((word) => word.trim());
  if (text !== 'none' && words.some((word) => (parseAddress(word)?.value ?? 0n) === 0n)) {
    throw new CommandError(
      `--public-addr ${text}: expected auto, none, or addresses such as 203.0.113.1,2001:db8::1`,
      ExitCode.USAGE,
    );
  }
  return (labels) => ({ ...withoutPublicAddr(labels), [PUBLIC_ADDRESS_LABEL]: words.join(',') });
}
