/** The planted bugs of the container soak patch the source text, so a refactoring can outdate them. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { BUGS } from '../../chaos/containers/planted.ts';

it.each(BUGS)('$name matches one place in $file', ({ file, from }) => {
  expect(readFileSync(file, 'utf8').split(from).length - 1).toBe(1);
});
