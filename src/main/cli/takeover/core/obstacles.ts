/** What stands in the way when Skein is to manage a swarm of Docker's. */
import { type ServiceFacts, serviceObstacles } from './service-findings.ts';

export type SwarmFacts = {
  /** Its root certificate is being replaced. */
  readonly isRotating: boolean;
  /** The engines that manage it. */
  readonly managers: readonly {
    readonly name: string;
    readonly version: string;
    readonly isReached: boolean;
  }[];
  /** Secrets whose text a plugin gives. */
  readonly drivenSecrets: readonly string[];
  readonly services: readonly ServiceFacts[];
};

/** The oldest engines that takeovers are tried with. */
const OLDEST_TRIED = [20, 10] as const;

function isOld(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major < OLDEST_TRIED[0] || (major === OLDEST_TRIED[0] && minor < OLDEST_TRIED[1]);
}

const list = (names: readonly string[]): string => names.join(', ');

/** Each with what to do about it; none when the way is free. */
export function obstacles(facts: SwarmFacts): readonly string[] {
  const { isRotating, managers, drivenSecrets } = facts;
  const away = managers.filter(({ isReached }) => !isReached).map(({ name }) => name);
  const old = managers.filter(({ version }) => isOld(version));
  const found: readonly (readonly [there: boolean, text: string])[] = [
    [
      away.length > 0,
      `managers do not answer: ${list(away)}. Start them, or take them out ` +
        '("docker node demote", then "docker node rm")',
    ],
    [
      isRotating,
      'the root certificate is being replaced: wait until "docker swarm ca --rotate" has ended',
    ],
    [
      drivenSecrets.length > 0,
      `secrets come from a plugin: ${list(drivenSecrets)}. New tasks would not get them`,
    ],
    [
      old.length > 0,
      `engines older than ${OLDEST_TRIED.join('.')} manage, which nobody has tried: ` +
        list(old.map(({ name, version }) => `${name} (${version})`)),
    ],
  ];
  return [
    ...found.flatMap(([there, text]) => (there ? [text] : [])),
    ...serviceObstacles(facts.services),
  ];
}
