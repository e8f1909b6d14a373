/** Collects the findings, and prints them by stack and host. */
import { byAlphabet } from '../../../../shared/kit/alphabet.ts';
import { withAllTitles } from '../../../../shared/model/data/volume-titles.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { singleLine } from '../../terminal/terminal-text.ts';
import { ofClientAddresses } from './client-address.ts';
import { ofAlerts, ofManagers, ofUnreachableNodes } from './cluster.ts';
import type { Facts } from './facts.ts';
import { type Finding, SEVERITIES, type Fix } from './finding.ts';
import { ofRoutes } from './routes.ts';
import { ofServices } from './services.ts';
import { ofVolumes } from './volumes.ts';
import { ofVolumesApart } from './volumes-apart.ts';
import { withStackPolicy } from './stacks.ts';

const HOSTS_SHOWN = 5;

const rankOf = ({ severity }: Finding): number => SEVERITIES.indexOf(severity);

export const findingsOf = (facts: Facts): readonly Finding[] =>
  [
    ofUnreachableNodes,
    ofManagers,
    ofAlerts,
    ofVolumes,
    ofVolumesApart,
    ofServices,
    ofRoutes,
    ofClientAddresses,
  ]
    .flatMap((find) => [...find(facts)])
    .map((finding) => withStackPolicy(facts, finding))
    .toSorted(
      (a, b) => byAlphabet(a.stack, b.stack) || rankOf(a) - rankOf(b) || byAlphabet(a.name, b.name),
    );

export const losesData = (findings: readonly Finding[]): boolean =>
  findings.some(({ severity }) => severity === 'data-loss');

export function findingJson({
  code,
  severity,
  stack,
  kind,
  name,
  hosts,
  text,
  advice = '',
  commands = [],
  compose = '',
  stackFix,
}: Finding): string {
  const stackCompose = stackFix?.compose;
  return `${JSON.stringify({ code, severity, stack, kind, name, hosts, text, advice, commands, compose, stackCompose })}\n`;
}

function conditionOf({ hosts, kind, code }: Finding): string {
  if (['not-running', 'degraded', 'client-address', 'node-unreachable'].includes(code))
    return 'Now:';
  if (hosts.length === 0 && kind === 'volume') return 'While all hosts are up:';
  if (hosts.length === 0) return 'Whichever host dies:';
  return hosts.length > HOSTS_SHOWN
    ? `If one of ${hosts.length} hosts dies:`
    : `If ${hosts.join(' or ')} dies:`;
}

function linesOf({
  severity,
  text,
  advice,
  commands = [],
  compose,
  stackFix,
}: Finding): readonly string[] {
  const fixes = [
    ...(advice ? [advice] : []),
    ...commands.map((each) => `$ ${each}`),
    ...(compose ? [`In the Compose file: ${compose}`] : []),
  ];
  return [text, ...(stackFix ? [] : fixes)].map(
    (line, at) => `    ${(at === 0 ? severity : '').padEnd(11)}${singleLine(line)}`,
  );
}

/** The block is not indented, so that it can be pasted. */
const stackFixLines = ({ advice, compose = '', commands = [] }: Fix): readonly string[] => [
  '  To protect all its volumes, set these keys at the top level of the Compose file:',
  '',
  ...compose.split('\n').map((line) => line.replace(/\S.*/s, (text) => singleLine(text))),
  '',
  ...commands.map((each) => `    $ ${singleLine(each)}`),
  ...(advice ? [`  ${advice}.`] : []),
  '  If its data may be lost, as in staging, set this instead: x-skein: { expendable: true }',
];

function section(title: string, findings: readonly Finding[], ifNone: string): readonly string[] {
  const lines = [...Map.groupBy(findings, conditionOf)].flatMap(([condition, group]) => [
    `  ${singleLine(condition)}`,
    ...group.flatMap(linesOf),
  ]);
  const stackFix = findings.find((each) => each.stackFix)?.stackFix;
  return [
    singleLine(title),
    ...(lines.length > 0 ? lines : [`  ${ifNone}`]),
    ...(stackFix ? stackFixLines(stackFix) : []),
    '',
  ];
}

export function reportText({ services, volumes }: Facts, found: readonly Finding[]): string {
  const findings = found.map((each) => ({ ...each, text: withAllTitles(each.text, volumes) }));
  const { cluster = [], other = [] } = Object.groupBy(findings, ({ kind }) =>
    kind === 'cluster' ? kind : 'other',
  );
  const byStack = Map.groupBy(other, ({ stack }) => stack);
  const stacks = new Set([...services.map((each) => stackOf(each) ?? ''), ...byStack.keys()]);
  const ifNone = cluster.some(({ code }) => code === 'node-unreachable')
    ? 'May not survive the loss of a host until the nodes can reach each other.'
    : 'Keeps running if any one host dies.';
  return [
    ...section('Cluster', cluster, ifNone),
    ...[...stacks]
      .toSorted(byAlphabet)
      .flatMap((stack) =>
        section(
          stack === '' ? 'Outside stacks' : `Stack ${stack}`,
          byStack.get(stack) ?? [],
          ifNone,
        ),
      ),
    losesData(findings)
      ? 'The loss of one host would destroy data permanently.'
      : 'No data was found that depends on one host, apart from what is listed above.',
    '',
  ].join('\n');
}
