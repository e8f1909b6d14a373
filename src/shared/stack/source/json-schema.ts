/** The part of JSON Schema (draft-07) that describes shapes to editors. */

type JsonType = 'string' | 'number' | 'boolean' | 'null' | 'array' | 'object';

export type JsonSchema = {
  readonly type?: JsonType | readonly JsonType[];
  readonly enum?: readonly (string | boolean)[];
  readonly pattern?: string;
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly patternProperties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly required?: readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly not?: JsonSchema;
};

/** Shapes read YAML's numbers and booleans as text. */
export const SCALAR: JsonSchema = { type: ['string', 'number', 'boolean'] };

/** An editor does not know the values of variables, so any text that has one is valid. */
const VARIABLE = String.raw`\$[{A-Za-z_]`;

const orVariable = (pattern: RegExp): string => `${pattern.source}|${VARIABLE}`;

/** JSON Schema's patterns have no flags, so a pattern with flags is left to the reader. */
export const patternSchema = (pattern: RegExp): JsonSchema =>
  pattern.flags === '' ? { ...SCALAR, pattern: orVariable(pattern) } : SCALAR;

/** @param spellings other valid texts, which editors do not suggest */
export const choiceSchema = (
  values: readonly (string | boolean)[],
  spellings?: RegExp,
): JsonSchema => ({
  anyOf: [
    { enum: values },
    { type: 'string', pattern: spellings === undefined ? VARIABLE : orVariable(spellings) },
  ],
});

/** A mapping with these keys and any that begin with `x-`. */
export const keysSchema = (
  parts: Readonly<Record<string, { readonly schema: JsonSchema }>>,
  required: readonly string[] = [],
): JsonSchema => ({
  ...(required.length > 0 ? { type: 'object', required } : { type: ['object', 'null'] }),
  properties: Object.fromEntries(Object.entries(parts).map(([key, { schema }]) => [key, schema])),
  patternProperties: { '^x-': {} },
  additionalProperties: false,
});
