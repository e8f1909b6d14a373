/** The plan of `cluster apply`, in the order of execution, and its text. */
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import type { Problem } from '../../../shared/stack/source/tree.ts';
import type { Clients } from '../connection.ts';
import { alerts } from './alerts.ts';
import { backupTargets } from './backup-targets.ts';
import { certificates } from './certificates.ts';
import { type ClusterState, readState } from './cluster-state.ts';
import { dnsProviders } from './dns-providers.ts';
import type { ClusterFile } from './file.ts';
import type { Installer } from './installer.ts';
import { recoveryItems } from './recovery.ts';
import { registries } from './registries.ts';
import type { Change, Item, Section, Session } from './section.ts';
import { programItems, serverItems } from './servers.ts';
import { settings } from './settings.ts';
import type { Survey } from './survey.ts';
import { tokens } from './tokens.ts';
import { versionItems } from './version.ts';

const NO_NODES: ClusterState = { nodes: [], silent: [], pools: new Map() };

export const isChange = (item: Item): item is Change => 'run' in item;

export const isDifference = ({ kind }: Item): boolean => kind !== 'note' && kind !== 'resend';

/** Names what the cluster has in the file's absent sections and settings. That is no difference (CFL30). */
export async function omittedItems(file: ClusterFile, cluster: Clients): Promise<readonly Item[]> {
  const sections = {
    settings,
    backup_targets: backupTargets,
    dns_providers: dnsProviders,
    registries,
    certificates,
    alerts,
    tokens,
  };
  const notes = Object.entries(sections).map(async ([subject, section]): Promise<Item[]> => {
    if (section !== settings && subject in file) return [];
    // A leader that lacks a section, such as a Docker Engine, refuses with one of these codes.
    const stored = await unless(
      Code.FAILED_PRECONDITION,
      unless(Code.UNIMPLEMENTED, section.export(cluster)),
    );
    const given = section === settings ? (file.settings?.given ?? []) : [];
    const names = Object.keys(stored ?? {})
      .filter((name) => !given.includes(name))
      .join(', ');
    const detail = `not in the file, and still in effect: ${names}`;
    return names === ''
      ? []
      : [{ kind: 'note', subject, detail, uncompared: `${subject} (${names})` }];
  });
  return (await Promise.all(notes)).flat();
}

/** @throws ConfigError with the problems of all sections */
async function sectionItems(file: ClusterFile, cluster: Clients | undefined) {
  const problems: Problem[] = [];
  const of = async <T>(section: Section<T>, wanted: T | undefined): Promise<readonly Item[]> => {
    try {
      return wanted === undefined ? [] : await section.plan(wanted, cluster);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      problems.push(...error.problems);
      return [];
    }
  };
  const [ofSettings, ...ofObjects] = await Promise.all([
    of(settings, file.settings),
    of(backupTargets, file.backup_targets),
    of(dnsProviders, file.dns_providers),
    of(registries, file.registries),
    of(certificates, file.certificates),
    of(alerts, file.alerts),
    of(tokens, file.tokens),
  ]);
  if (problems.length > 0) throw new ConfigError(problems);
  return { ofSettings, ofObjects: ofObjects.flat() };
}

/** Changes nothing. @param session undefined before the cluster exists */
export async function planOf(
  file: ClusterFile,
  survey: Survey,
  installer: Installer,
  session?: Session,
): Promise<readonly Item[]> {
  const { ofSettings, ofObjects } = await sectionItems(file, session?.cluster);
  await installer.check(survey);
  const state = session === undefined ? NO_NODES : await readState(session.cluster, session.err);
  await installer.chooseAddresses(survey, state.nodes);
  return [
    // An upgrade restarts the nodes, which then need new connections.
    ...(session === undefined ? [] : await installer.ports.ofNodes(survey, state.nodes, session)),
    ...programItems(survey, installer),
    ...versionItems(file.skein, survey, state, installer.flags),
    ...ofSettings,
    ...(session === undefined ? [] : await recoveryItems(session.cluster, survey, state)),
    ...serverItems(survey, state, installer),
    ...ofObjects,
    ...(session === undefined ? [] : await omittedItems(file, session.cluster)),
  ];
}

export type Verdict = { readonly matches: boolean; readonly uncompared: readonly string[] };

/** A secret that cannot be compared is known to match only after it was sent. */
export const verdictOf = (items: readonly Item[], isDryRun: boolean): Verdict => ({
  matches: !items.some(isDifference),
  uncompared: items.flatMap((item) => {
    if (item.kind === 'note') return item.uncompared ?? [];
    return item.kind === 'resend' && isDryRun ? `${item.detail} of ${item.subject}` : [];
  }),
});

const VERBS = { add: 'add', change: 'change', resend: 'send again', note: 'note' } as const;

const described = ({ subject, detail }: Item): string =>
  detail === '' ? subject : `${subject}: ${detail}`;

export const changesText = (items: readonly Item[]): string =>
  printedLines(
    items.flatMap((item) => {
      if (item.kind === 'leftover') return [];
      const danger = isChange(item) ? item.danger : undefined;
      return [
        `${VERBS[item.kind].padEnd(10)} ${described(item)}`,
        ...(danger === undefined ? [] : [`${' '.repeat(10)} DANGEROUS: ${danger}`]),
      ];
    }),
  );

/** Each command names the context, because the current one may be another cluster. */
export function leftoversText(items: readonly Item[], context: string): string {
  const lines = items
    .filter((item) => item.kind === 'leftover')
    .flatMap((item) => [
      `  ${described(item)}`,
      ...item.commands.map(
        (command) => `    ${command}${command.startsWith('skein ') ? ` --context ${context}` : ''}`,
      ),
    ]);
  return printedLines(lines.length === 0 ? [] : ['Left to you, in this order:', ...lines]);
}
