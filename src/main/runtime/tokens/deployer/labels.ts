/** The labels that a deployer may set. Skein and Docker act on their own, so those are refused unless the table allows them. */
import { type Carrier, isKeyOf, type Label } from '../../../../shared/model/labels/label.ts';
import { HOST_LABEL_PREFIX } from '../../../../shared/model/tasks/host-access.ts';
import { ROUTE_LABEL_PREFIX } from '../../../../shared/model/routes/http-routes.ts';
import { routeFindings } from './addresses.ts';
import { type Checking, type Finding, hostAccess, unlessAllowed, withFix } from './finding.ts';
import { LABELS, OWN_PREFIX } from '../../../../shared/model/labels/table.ts';

type Labels = Readonly<Record<string, string>>;

const RESERVED = new RegExp(
  `^(?:${RegExp.escape(OWN_PREFIX)}|com\\.docker\\.(?:swarm|stack)\\.)`,
  'i',
);
const DECLARED: readonly Label[] = Object.values(LABELS);

/** The objects whose labels a deployer writes. Secrets and configs have the same rules. */
const CARRIERS = {
  service: ['service'],
  container: ['container'],
  volume: ['mount'],
  network: ['network'],
  payload: ['secret', 'config'],
} satisfies Readonly<Record<string, readonly Carrier[]>>;

function allowsValue({ deployer }: Label, value: string): boolean {
  if (typeof deployer !== 'object') return deployer === true;
  return 'max' in deployer ? Number(value) <= deployer.max : deployer.includes(value);
}

export function labelFindings(
  on: keyof typeof CARRIERS,
  labels: Labels,
  stack: string,
): readonly Finding[] {
  return Object.entries(labels).flatMap(([key, value]) => {
    const declared = DECLARED.filter((label) => isKeyOf(label, key));
    const isOfStack = declared.some(({ deployer }) => deployer === 'own-stack');
    const isListed = declared.some(
      (label) => CARRIERS[on].some((each) => label.on.includes(each)) && allowsValue(label, value),
    );
    return unlessAllowed(
      isOfStack ? value === stack : isListed || !RESERVED.test(key),
      `the label ${key}=${value}`,
    );
  });
}

export function serviceLabelFindings(labels: Labels, checking: Checking): readonly Finding[] {
  const { own } = checking;
  return Object.entries(labels).flatMap(([key, value]) => {
    if (key.startsWith(ROUTE_LABEL_PREFIX))
      return withFix('x-skein: { routes: !override [...] }', routeFindings(value, checking));
    // Checked with their ports.
    if (isKeyOf(LABELS.port, key)) return [];
    if (!isKeyOf(LABELS.dependsOn, key))
      return labelFindings('service', { [key]: value }, own.token.stack);
    const needed = key.slice(LABELS.dependsOn.key.length);
    return unlessAllowed(own.mayName('service', needed), `a dependency on service ${needed}`);
  });
}

export const containerLabelFindings = (
  labels: Labels,
  { own, spec }: Checking,
): readonly Finding[] =>
  labelFindings('container', labels, own.token.stack).flatMap(({ text }) =>
    hostAccess(text.replace(`the label ${HOST_LABEL_PREFIX}`, 'the host access '), undefined, spec),
  );
