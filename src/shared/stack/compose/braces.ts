/** Accepts values with braces that are not Skein's templates (MNG70). */
import { withoutBrokenTemplates } from '../../model/tasks/literal-braces.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { bindKey, type RelativeBinds } from '../outside.ts';

export function withBracesAsWritten(
  spec: ServiceSpec,
  relativeBinds: RelativeBinds,
  note: (text: string) => void,
): ServiceSpec {
  const written = containerOf(spec);
  const { env, hostname, mounts } = withoutBrokenTemplates(written, spec.annotations, (text) => {
    // The rest of the value may be a password.
    const [field = ''] = /\.(?:Service|Node|Task)\b[\w.]*/.exec(text) ?? [];
    note(
      `a template with ${field} is not valid, and is passed on as written; see docs/deploy/secrets.md`,
    );
  });
  return withContainer(spec, {
    env,
    hostname,
    // A remote deploy finds a relative mount by its paths as they are written.
    mounts: written.mounts.map((mount, at) =>
      relativeBinds.has(bindKey(mount)) ? mount : (mounts[at] ?? mount),
    ),
  });
}
