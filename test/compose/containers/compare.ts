/** Compares the containers of a recording. A difference fails unless the manual lists it. */
import { type Difference, subjectOf } from './documented.ts';
import { type Fields, fieldsOf, serviceOf } from './fields.ts';
import type { Deployed, Recording } from './recording.ts';
import { copiedPathsOf } from './model.ts';

export type Verdict = {
  readonly result: 'passed' | 'FAILED' | Exclude<Recording['kind'], 'deployed'>;
  readonly lines: readonly string[];
};

/** The replicas of each service. */
function servicesOf(recording: Deployed, platform: 'compose' | 'skein'): Map<string, Fields[]> {
  const { stack, model, [platform]: inspection } = recording;
  const services = new Map<string, Fields[]>();
  for (const container of inspection.containers) {
    const service = serviceOf(container, stack);
    const outside =
      platform === 'skein'
        ? { served: recording.served[`${stack}_${service}`] }
        : { copied: copiedPathsOf(model.services[service] ?? {}, model) };
    services
      .getOrInsert(service, [])
      .push(fieldsOf(container, { ...inspection, stack, ...outside }));
  }
  return services;
}

function differencesOf(expected: Fields, actual: Fields, output: string): readonly Difference[] {
  return [...new Set([...expected.keys(), ...actual.keys()])]
    .map((field) => ({
      field,
      compose: expected.get(field) ?? '',
      skein: actual.get(field) ?? '',
      expected,
      actual,
      output,
    }))
    .filter(({ compose, skein }) => compose !== skein);
}

function* failuresOf(recording: Deployed): Iterable<string> {
  yield* recording.errors;
  const [ofCompose, ofSkein] = [servicesOf(recording, 'compose'), servicesOf(recording, 'skein')];
  for (const service of new Set([...ofCompose.keys(), ...ofSkein.keys()])) {
    const [expected = [], actual = []] = [ofCompose.get(service), ofSkein.get(service)];
    if (expected.length !== actual.length)
      yield `${service}: containers: Compose ${expected.length}, Skein ${actual.length}`;
    const [first] = expected;
    if (first === undefined) continue;
    yield* actual
      .flatMap((replica) => differencesOf(first, replica, recording.output))
      .filter((difference) => subjectOf(difference) === undefined)
      .map(
        ({ field, compose, skein }) =>
          `${service}: ${field}: Compose ${compose || 'unset'}, Skein ${skein || 'unset'}`,
      );
  }
}

export function verdictOf(recording: Recording): Verdict {
  if (recording.kind !== 'deployed')
    return { result: recording.kind, lines: recording.output.trim().split('\n').slice(-3) };
  const lines = [...new Set(failuresOf(recording))];
  return { result: lines.length === 0 ? 'passed' : 'FAILED', lines };
}
