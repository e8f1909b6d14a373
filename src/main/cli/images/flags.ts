/** The flags that say which images a deploy builds. */
import { Flags } from '@oclif/core';
import { type BuildScope, PLATFORM } from '../../../shared/stack/build.ts';

export const buildFlags = {
  build: Flags.boolean({
    description:
      'Build the services that have "build" and "image", even if a registry has the image',
    exclusive: ['no-build'],
  }),
  'no-build': Flags.boolean({
    description: 'Build nothing: use the images of the last build, or keep the deployed ones',
  }),
  push: Flags.boolean({
    description:
      'Build the services that have "build" and "image", and push them to their registries',
    exclusive: ['no-build'],
  }),
};

export type BuildFlags = {
  readonly build?: boolean | undefined;
  readonly 'no-build'?: boolean | undefined;
  readonly push?: boolean | undefined;
};

export const scopeOf = ({ build, push }: BuildFlags): BuildScope =>
  build === true || push === true ? 'all' : 'without-image';

export const platformFlag = (description: string) =>
  Flags.string({
    description: `${description}; repeatable`,
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
    parse: async (text) => {
      if (PLATFORM.test(text)) return text;
      throw new Error('expected a platform such as linux/amd64');
    },
  });
