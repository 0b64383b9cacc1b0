import { expect, it } from 'vitest';
import { parseRecord } from '../../../src/integrations/host-device/record.ts';

const RECORD = `id 7\nname a%20disk\nreadOnly no\nopening 3\ndriver nbd\ndevice /dev/nbd0\ndirectory /run/devices
export disk\nserver nbd.sock\nkeeper 100\nstarted 9\n`;

it('decodes the values of a record', () => {
  expect(parseRecord(RECORD, '7')).toMatchObject({ name: 'a disk', opening: 3, helperPid: 100 });
});

it.each([
  ['a%20disk', 'a%2', 'its name is not percent-encoded UTF-8'],
  ['keeper 100', 'keeper 1o0', 'its keeper is not a number'],
  ['opening 3', 'opening -', 'its opening is not a number'],
  ['started 9', '', 'it has no started'],
])('refuses a record in which %j has become %j', (intact, damaged, problem) => {
  const message = `7 is not a valid device record: ${problem}`;
  expect(() => parseRecord(RECORD.replace(intact, damaged), '7')).toThrow(
    expect.objectContaining({ code: 'corrupt', message }),
  );
});
