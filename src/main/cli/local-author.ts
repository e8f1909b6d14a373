/** Who runs this command, for the records of releases and variables. */
import { hostname } from 'node:os';
import { userName } from '../cluster/ssh/user-name.ts';

export const localAuthor = (): string => `${userName()}@${hostname()}`;
