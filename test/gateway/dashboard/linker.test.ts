/** The linker of the browser code. */
import { expect, test } from 'vitest';
import { link } from '../../../src/gateway/dashboard/linker.ts';

const linked = (files: Record<string, string>) => link('main.ts', (path) => files[path]!);

test('runs each module once, after its imports, in a scope of its own', () => {
  const code = linked({
    'main.ts':
      "import {\n  next as count,\n  Box,\n} from './all.ts';\n" +
      "import { own } from './sub/b.ts';\nlog(count(), own, Box.name);",
    'all.ts': "export * from './sub/a.ts';",
    'sub/a.ts': "let own = 0;\nlog('a');\nexport function next() { return ++own; }\nexport class Box {}",
    'sub/b.ts': "import { next } from '../all.ts';\nconst own = next();\nexport { own, };",
  });
  const logged: unknown[] = [];
  new Function('log', code)((...values: unknown[]) => logged.push(...values));
  expect(logged).toEqual(['a', 2, 1, 'Box']);
});

test.each([
  'export let a = 1;',
  'export default 1;',
  'export { a as b };',
  "export { a } from './a.ts';",
  "import './a.ts';",
  "import * as a from './a.ts';",
])('refuses %s', (source) => {
  expect(() => linked({ 'main.ts': source })).toThrow(`main.ts has a statement that the linker lacks: ${source}`);
});

test('refuses a cycle', () => {
  const files = { 'main.ts': "import { a } from './a.ts';", 'a.ts': "import { b } from './main.ts';" };
  expect(() => linked(files)).toThrow('a.ts and main.ts import each other');
});
