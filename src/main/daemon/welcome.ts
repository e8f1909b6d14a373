/** What a person who has started a node by hand is told once it serves. */
import { Places } from '../cli/places.ts';

export type Started = {
  readonly nodeId: string;
  /** Where others reach its manager; undefined on a worker. */
  readonly address: string | undefined;
  readonly socket: string;
  readonly stateDir: string;
  /** How `skein` is typed here. */
  readonly skein: string;
};

export function welcome({ nodeId, address, socket, stateDir, skein }: Started): string {
  const end = '\nCtrl-C ends what runs on this node, and stops it.\n\n';
  const state = `    node      ${nodeId}\n    state     ${stateDir}\n`;
  if (address === undefined) return `\nThis worker runs.\n\n${state}${end}`;
  // Commands look there by themselves.
  const isFound = new Places().socketThere === socket;
  const steps = [
    ...(isFound ? [] : [`export SKEIN_SOCKET=${socket}`]),
    `${skein} node ls`,
    `${skein} cluster token worker     # prints what adds a machine`,
    `${skein} service create --name hello --replicas 3 IMAGE`,
  ];
  return (
    `\nThis manager serves.\n\n    address   ${address}\n    socket    ${socket}\n${state}` +
    `\nNext, in another terminal:\n\n${steps.map((step) => `    ${step}\n`).join('')}${end}`
  );
}
