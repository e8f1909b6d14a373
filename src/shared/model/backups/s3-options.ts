/** Restic's options for S3, which a target keeps with its credentials. */

/** The valid values of each. Storage classes that cannot be read at once are left out, as is anonymous access. */
const S3_OPTIONS = new Map([
  ['s3.bucket-lookup', { pattern: /^(?:auto|dns|path)$/, text: 'auto, dns or path' }],
  ['s3.region', { pattern: /^[\w.-]{1,64}$/, text: 'the name of a region' }],
  ['s3.list-objects-v1', { pattern: /^(?:true|false)$/, text: 'true or false' }],
  ['s3.connections', { pattern: /^(?:[2-9]|[1-9]\d)$/, text: 'a number from 2 to 99' }],
  [
    's3.storage-class',
    {
      pattern: /^(?:STANDARD(?:_IA)?|ONEZONE_IA|INTELLIGENT_TIERING|REDUCED_REDUNDANCY)$/,
      text: 'STANDARD, STANDARD_IA, ONEZONE_IA, INTELLIGENT_TIERING or REDUCED_REDUNDANCY',
    },
  ],
]);

export const S3_OPTION_NAMES = [...S3_OPTIONS.keys()];

/** Undefined for a valid value, and for a name that is no option. */
export function s3OptionProblem(name: string, value: string): string | undefined {
  const option = S3_OPTIONS.get(name);
  return option?.pattern.test(value) === false ? `${name} must be ${option.text}` : undefined;
}

/** Restic takes the options as flags, and the rest from its environment. */
export function splitCredentials(credentials: Readonly<Record<string, string>>) {
  const entries = Object.entries(credentials);
  return {
    variables: Object.fromEntries(entries.filter(([name]) => !S3_OPTIONS.has(name))),
    flags: entries
      .filter(([name]) => S3_OPTIONS.has(name))
      .map(([name, value]) => `--option=${name}=${value}`),
  };
}
