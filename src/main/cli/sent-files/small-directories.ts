/** Compares a read-only directory that is sent as a secret for each file with what is deployed (REM6). */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { holds, SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { ANY_OWNER, OWNER_LABEL } from '../../../shared/model/data/mount-labels.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import type { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import { type BindSource, isWithin } from './bind-sources.ts';
import { HAS_OWNERS } from './local-access.ts';
import { isCovered } from './sent-files.ts';
import type { StoredFile } from './stored-files.ts';

type Labels = DesiredPayload['labels'];

export class SmallDirectory {
  readonly #source: BindSource;
  /** The labels of the deployed secrets, by the file's path in the directory. */
  readonly #deployed: ReadonlyMap<string, Labels>;

  constructor(source: BindSource, files: readonly StoredFile[]) {
    const isOwn = ({ name, service, target }: StoredFile): boolean =>
      name.startsWith(`${source.name}/`) &&
      source.uses.some(
        (use) =>
          use.service === service &&
          isWithin(target, use.target) &&
          !isCovered(use, target.slice(use.target.length)),
      );
    this.#source = source;
    const labels = files.filter(isOwn).map(({ secret }) => secret.spec.annotations.labels);
    this.#deployed = new Map(labels.map((each) => [this.#pathOf(each), each]));
  }

  changes(payloads: readonly DesiredPayload[]): readonly Partial<SentChanges>[] {
    const wanted = new Map(payloads.map(({ labels, data }) => [this.#pathOf(labels), data]));
    const [replaced, deleted]: [string[], string[]] = [[], []];
    for (const [path, labels] of this.#deployed) {
      const data = wanted.get(path);
      if (data === undefined) deleted.push(path);
      else if (!holds(labels, data)) replaced.push(path);
    }
    return [{ replaced, deleted }];
  }

  /** A private file keeps the owner with which it was first sent, so that a program that drops root can read it. */
  labelled(payload: DesiredPayload): DesiredPayload {
    const path = this.#pathOf(payload.labels);
    const { uid, gid, mode } = statSync(join(this.#source.path, path));
    const deployed = this.#deployed.get(path);
    const isNew = (mode & 0o004) === 0 && !(deployed && holds(deployed, payload.data));
    const local = HAS_OWNERS ? uid !== 0 && `${uid}:${gid}` : ANY_OWNER;
    const owner = deployed?.[OWNER_LABEL] ?? (isNew && local);
    return owner === false
      ? payload
      : { ...payload, labels: { ...payload.labels, [OWNER_LABEL]: owner } };
  }

  #pathOf(labels: Labels): string {
    return (labels[SENT_LABEL] ?? '').slice(this.#source.name.length + 1);
  }
}
