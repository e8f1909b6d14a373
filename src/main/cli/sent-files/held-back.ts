/**
 * A deploy that leaves one of the user's files unsent is dangerous (REM26). The file may be data of a local run, which must
 * not reach production, or a part of the release, without which old code would run. Only the user knows which.
 */
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import type { BindSource } from './bind-sources.ts';

export const MOVE_DATA = 'If it is data, move your copy out of the project';

/** @param what the files, the cause, and how to send them */
export const heldBackDanger = ({ uses }: BindSource, what: string): Finding =>
  warning('held-back', uses[0]?.service ?? '', '', `the services do not get ${what}`);
