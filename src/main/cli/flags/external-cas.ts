/** Parses external CAs: `protocol=cfssl,url=https://…,cacert=FILE`. */
import { readFileSync } from 'node:fs';
import { ExternalCA } from '../../../shared/wire/gen/types.ts';
import { forFlag } from './flag-map.ts';
import { readFields } from '../../../shared/spec/syntax/fields.ts';
import { SyntaxProblem, wordOf } from '../../../shared/spec/syntax/problem.ts';
import { reading } from '../command-error.ts';

const EXAMPLE = 'protocol=cfssl,url=https://10.0.0.5:8888/api/v1/cfssl/sign';
const PROTOCOLS = { cfssl: 0 } as const;

export const EXTERNAL_CA = {
  description:
    'External CA that signs node certificates, e.g. ' +
    'protocol=cfssl,url=https://HOST/PATH,cacert=FILE; "none" removes all external CAs',
  multiple: true,
  multipleNonGreedy: true,
} as const;

/** Parses the values of `--external-ca`. @throws CommandError that names the flag */
export const externalCasOf = (texts: readonly string[]): readonly ExternalCA[] =>
  texts.join() === 'none' ? [] : forFlag('external-ca', () => texts.map(externalCaOf));

function externalCaOf(text: string): ExternalCA {
  let ca = ExternalCA.create();
  let isNamed = false;
  const readers = {
    protocol: (value: string): void => {
      ca = { ...ca, protocol: wordOf(PROTOCOLS, value, 'a protocol') };
      isNamed = true;
    },
    url: (url: string): void => void (ca = { ...ca, url }),
    cacert: (path: string): void =>
      void (ca = { ...ca, caCert: reading(`--external-ca ${path}`, () => readFileSync(path)) }),
  };
  readFields(text, readers, { example: EXAMPLE });
  if (isNamed && ca.url !== '') return ca;
  throw new SyntaxProblem(`"${text}" needs both a protocol and a url; for example: ${EXAMPLE}`);
}
