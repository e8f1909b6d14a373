/** The flags of `service create` and `service update`, from the tables of settings and lists. */
import { Flags } from '@oclif/core';
import { resolveImageFlag } from './image-digests.ts';
import { LIST_FLAGS } from './lists.ts';
import { SETTINGS } from './settings.ts';
import { SERVICE_MODES } from '../../../shared/spec/modes.ts';

const many = (description: string, char?: 'e' | 'p' | 'l') =>
  Flags.string({
    description,
    multiple: true,
    multipleNonGreedy: true,
    ...(char === undefined ? {} : { char }),
  });

const settingFlags = Object.fromEntries(
  Object.entries(SETTINGS).map(([name, { about, isSwitch, isHidden = false, char }]) => {
    const common = {
      description: about,
      hidden: isHidden,
      ...(char === undefined ? {} : { char }),
    };
    return [
      name,
      isSwitch === true
        ? Flags.boolean({ ...common, allowNo: !name.startsWith('no-') })
        : Flags.string(common),
    ];
  }),
);

const createdLists = Object.fromEntries(
  Object.entries(LIST_FLAGS).map(([name, { about, char }]) => [name, many(about, char)]),
);

const updatedLists = Object.fromEntries(
  Object.entries(LIST_FLAGS).flatMap(([name, { about }]) => [
    // What create calls it means the same here.
    [name, { ...many(`add: ${about}`), hidden: true }],
    [`${name}-add`, many(`add: ${about}`)],
    [`${name}-rm`, many(`remove: ${name}`)],
  ]),
);

export const waitFlags = {
  detach: Flags.boolean({ char: 'd', description: 'do not wait until it runs as asked' }),
  timeout: Flags.string({
    description: 'longest to wait; 0 for ever',
    default: '10m',
  }),
  quiet: Flags.boolean({ char: 'q', description: 'show no progress' }),
};

const sharedFlags = {
  'resolve-image': resolveImageFlag,
  'env-file': many('file of environment variables'),
  'with-registry-auth': Flags.boolean({
    description: 'give the nodes what "docker login" keeps for the image\'s registry',
  }),
};

export const createFlags = {
  name: Flags.string({ description: "name; from the image's when not given" }),
  mode: Flags.string({ description: 'how its tasks are counted', options: SERVICE_MODES }),
  ...sharedFlags,
  ...createdLists,
  ...settingFlags,
};

export const updateFlags = {
  image: Flags.string({ description: 'image' }),
  args: Flags.string({ description: 'arguments of the command, as one text' }),
  force: Flags.boolean({ description: 'replace its tasks even if nothing changes' }),
  rollback: Flags.boolean({ description: 'go back to the spec before the last update' }),
  ...sharedFlags,
  ...updatedLists,
  'depends-on': many(LIST_FLAGS['depends-on']?.about ?? ''),
  ...settingFlags,
};
