import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../test/support/fast-check.ts';
import { TemplateError } from './error.ts';
import { Template } from './template.ts';

const DATA = {
  Name: 'wéb <1>',
  N: 7,
  F: 2.5,
  Yes: true,
  List: ['b', 'a', ''],
  Numbers: [3, -1, 200],
  Labels: new Map([
    ['tier', 'front'],
    ['a.b', 'x y'],
    ['Zed', ''],
  ]),
  Inner: { A: 'in', B: 4 },
  Items: [
    { A: 'one', B: 1 },
    { A: 'two', B: 2 },
  ],
  Empty: [],
};

/** Templates, and what Go 1.19 makes of them with the same data. */
const GO = [
  ['{{range $k, $v := .Labels}}{{$k}}={{$v}};{{end}}', 'Zed=;a.b=x y;tier=front;'],
  ['{{range .List}}<{{.}}>{{else}}none{{end}}', '<b><a><>'],
  ['{{range .Empty}}<{{.}}>{{else}}none{{end}}', 'none'],
  ['{{range $i, $x := .Items}}{{if $i}}, {{end}}{{$i}}:{{$x.A}}{{end}}', '0:one, 1:two'],
  ['{{range .Items}}{{if eq .B 2}}{{break}}{{end}}{{.A}}{{end}}', 'one'],
  ['{{range .Numbers}}{{if lt . 0}}{{continue}}{{end}}{{.}} {{end}}', '3 200 '],
  ['{{with .Inner}}{{.A}} {{$.N}}{{end}}', 'in 7'],
  ['{{with .Empty}}yes{{else}}no{{end}}', 'no'],
  ['{{with $x := .Inner.B}}{{$x}}{{end}}', '4'],
  ['{{if and .Yes (gt .N 5)}}many{{else if .N}}some{{else}}none{{end}}', 'many'],
  ['{{if or .Empty (not .Yes)}}a{{else}}b{{end}}', 'b'],
  ['{{$n := 0}}{{range .Numbers}}{{$n = .}}{{end}}{{$n}}', '200'],
  ['{{printf "%s-%03d|%-6s|%6.2f|%q" .Inner.A .N "ab" .F .Inner.A}}', 'in-007|ab    |  2.50|"in"'],
  ['{{printf "%x %X %o %b %c %U" 255 255 8 5 65 8364}}', 'ff FF 10 101 A U+20AC'],
  ['{{printf "%t %v %5t" .Yes .Yes false}}', 'true true false'],
  ['{{printf "%5d|%-5d|%05d|%+d|% d" 42 42 42 42 42}}', '   42|42   |00042|+42| 42'],
  ['{{printf "%e %g %.3g %G" 123456.789 1e21 2.0005 1e-7}}', '1.234568e+05 1e+21 2 1E-07'],
  ['{{printf "%.0f %.0f %.1f" 2.5 3.5 0.25}}', '2 4 0.2'],
  ['{{printf "%v %v" .List .Labels}}', '[b a ] map[Zed: a.b:x y tier:front]'],
  [
    '{{printf "%d" "x"}} {{printf "%s"}} {{printf "%!"}}',
    '%!d(string=x) %!s(MISSING) %!!(MISSING)',
  ],
  ['{{printf "%*d|%-*d|%.*f" 5 1 5 1 2 3.14159}}', '    1|1    |3.14'],
  ['{{printf "%x|% x|%#x" "hi!" "hi!" "hi!"}}', '686921|68 69 21|0x686921'],
  ['{{print 1 2 "a" 3 4}} {{print .Yes nil}}', '1 2a3 4 true <nil>'],
  ['{{println "a" 1}}', 'a 1\n'],
  ['{{len .Labels}} {{len .List}} {{len .Name}}', '3 3 8'],
  [
    '{{index .Labels "tier"}}|{{index .Labels "none"}}|{{index .List 1}}|{{index .Items 1 | printf "%v"}}',
    'front||a|{two 2}',
  ],
  ['{{slice .List 1}} {{slice "abcdef" 1 3}}', '[a ] bc'],
  [
    '{{eq .N 1 7}} {{ne .N 7}} {{lt 1 2}} {{le 2 2}} {{gt "b" "a"}} {{ge 1 2}}',
    'true false true true true false',
  ],
  [
    '{{html "<a href=\'x\'>&"}} {{js "it\'s <b>"}} {{urlquery "a b&c/d"}}',
    "&lt;a href=&#39;x&#39;&gt;&amp; it\\'s \\u003Cb\\u003E a+b%26c%2Fd",
  ],
  [
    '{{"tab\\tq\\"\\x41\\u00e9\\101"}} {{`raw\\n`}} {{\'a\'}} {{0x1F}} {{010}} {{1_000}} {{-3}} {{1.50}} {{1e3}}',
    'tab\tq"AéA raw\\n 97 31 8 1000 -3 1.5 1000',
  ],
  ['{{/* nothing */}}a {{- /* trimmed */ -}} b', 'ab'],
  ['a  {{- .N -}}  b {{.N}} c', 'a7b 7 c'],
  ['{{define "row"}}[{{.}}]{{end}}{{range .List}}{{template "row" .}}{{end}}', '[b][a][]'],
  ['{{block "head" .Inner}}{{.A}}!{{end}}', 'in!'],
  ['{{(index .Items 0).A}} {{(len .List) | printf "%02d"}}', 'one 03'],
  ['{{.Labels.none}}', '<no value>'],
  ['{{.Name | printf "%s %s" "to" | html}}', 'to wéb &lt;1&gt;'],
  ['{{"}}"}} }} { {', '}} }} { {'],
  ['{{if\n .Yes}}lines{{end}}', 'lines'],
  ['{{.List | len | eq 3}}', 'true'],
  [
    '{{.F}} {{.Yes}} {{.Inner}} {{.Items}} {{.Labels}}',
    '2.5 true {in 4} [{one 1} {two 2}] map[Zed: a.b:x y tier:front]',
  ],
] as const;

test('templates give what Go gives', () => {
  for (const [text, want] of GO) assert.equal(new Template(text).expand(DATA), want, text);
});

test('a template error is reported wherever it is, even in a branch that does not run', () => {
  for (const [text, why] of [
    ['{{if false}}{{nothing 1}}{{end}}', /function "nothing" not defined/],
    ['{{if false}}{{$x}}{{end}}', /undefined variable "\$x"/],
    ['{{range .List}}{{$x := .}}{{end}}{{$x}}', /undefined variable/],
    ['{{break}}', /outside \{\{range\}\}/],
    ['{{range .List}}', /without \{\{end\}\}/],
    ['{{if .Yes}}a{{else}}b{{else}}c{{end}}', /\{\{else\}\} without \{\{end\}\}/],
    ['{{"a" "b"}}', /can't give argument to non-function "a"/],
    ['{{print "a""b"}}', /unexpected ""b"" in operand/],
    ['{{"\\z"}}', /unknown escape/],
    ['{{template "none"}}', /template "none" not defined/],
    ['{{range .N.Bad}}{{end}}', /can't evaluate field Bad of a int/],
    ['{{eq 1 "1"}}', /incompatible types for comparison: int and string/],
    ['{{index .List 3}}', /index out of range: 3/],
    ['{{len 3}}', /len takes/],
    ['a {{.Name', /unclosed action/],
    ['{{.Name | .N}}', /can't give argument to non-function \.N/],
    ['{{(print 1}}', /unclosed left paren/],
  ] as const) {
    assert.throws(() => new Template(text).expand(DATA), why, text);
  }
});

test('a template cannot take the machine for itself', () => {
  for (const [text, why] of [
    ['{{range 1000000000}}{{end}}', /more than 50000 steps/],
    [
      '{{define "a"}}{{template "a"}}{{end}}{{template "a"}}',
      /calls itself recursively without end/,
    ],
    ['{{range 10000}}{{printf "%1000d" 1}}{{end}}', /expands to more than 4 MiB/],
    ['{{printf "%2000000d" 1}}', /bad width/],
    [`{{${'('.repeat(50_000)}}}`, /more than 100 levels/],
    ['{{if .Yes}}'.repeat(50_000), /more than 100 levels/],
    [`{{if .Yes}}${'{{else if .Yes}}'.repeat(50_000)}`, /more than 100 levels/],
  ] as const) {
    assert.throws(() => new Template(text).expand(DATA), why, text.slice(0, 60));
  }
});

const OPERANDS =
  '. .Name .List .Labels .Inner.A .Bad $ $x "a" `b` \'c\' 1 -2.5 0x1F true nil ( ) |'.split(' ');
const FUNCTIONS = 'print printf|"%5.2v" index slice len eq and not html $x|:= $i,$x|:='.split(' ');
const KEYWORDS =
  ' if with range else else|if end end end break define|"t" template|"t" block|"u"|.';
const spaced = (text: string): string => `${text.replaceAll('|', ' ')} `;
const word = fc.constantFrom(' ', ' ', ' ', ...OPERANDS, ...FUNCTIONS.map(spaced));
const keyword = fc.constantFrom('', '-', '/* x */', ...KEYWORDS.split(' ').map(spaced));
const action = fc
  .tuple(keyword, fc.array(word, { maxLength: 5 }))
  .map(([first, words]) => `{{${first}${words.join('')}}}`);
const piece = fc.oneof(
  { weight: 5, arbitrary: action },
  fc.constantFrom('a', ' ', '{{', '}}', '"'),
);

test('any text is expanded, or refused as a template', async () => {
  await fc.assert(
    fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
      try {
        assert.equal(typeof new Template(pieces.join('')).expand(DATA), 'string');
      } catch (error) {
        assert.ok(error instanceof TemplateError, String(error));
      }
    }),
    { numRuns: 3000 },
  );
});
