/** The errors of the real schemas and rules, as the forms show them. */
import { expect, it } from 'vitest';
import { parseInput, ROUTES } from '../../../src/gateway/admin/routes.ts';
import { rewordError } from '../../../src/gateway/dashboard/web/error-wording.ts';

function refusalOf(body: object): unknown {
  try {
    return parseInput(ROUTES.find(({ id }) => id === 'createVolume')!, { params: {}, query: {}, body });
  } catch (error) {
    return rewordError(error);
  }
}

it('names the field of a schema error, and states each rule once', () => {
  expect(refusalOf({ name: 'a/b', size: 512 })).toEqual({
    message: 'the name has a "/"',
    hint: 'a name is 1 to 255 bytes of UTF-8 without "/" and control characters',
  });
  expect(refusalOf({ name: 'a', size: 512, labels: { 'a b': '', 'c d': '' } })).toEqual({
    message: "the label 'a b' is not allowed; the label 'c d' is not allowed",
    hint: 'a label key is 1 to 63 of A-Z a-z 0-9 . _ - / and starts with a letter or digit',
  });
  expect(refusalOf({ name: 'a', size: 512, account: 'a b' })).toMatchObject({
    message: expect.stringMatching(/^the account is invalid: an account name is/),
    hint: null,
  });
});

it.each([
  ['give --keep or --keep-daily', 'give “Keep” or “Keep daily”'],
  ['choose another account name; to give another user access, add --user NAME', 'choose another account name'],
  ['add --reuse', null],
  ['run `archipelago volume unmap --force`', 'run `archipelago volume unmap --force`'],
])('replaces or drops the options in %j', (hint, shown) => {
  const message = "volume '--keep' is in use";
  expect(rewordError({ message, hint })).toEqual({ message, hint: shown });
});
