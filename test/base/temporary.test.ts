/** The marks of temporary records, and names that only resemble them. */
import { expect, it } from 'vitest';
import {
  backupSnapshotName,
  EXPORT_LABEL,
  formatTemplateName,
  replayCloneName,
  temporaryKindOf,
  UNFINISHED_LABEL,
} from '../../src/base/index.ts';

const BACKUP = backupSnapshotName('disk', 'a'.repeat(16));
const EXPORTED = { [EXPORT_LABEL]: 'n1' };

it.each([
  [{}, null],
  [{ kind: 'snapshot', name: BACKUP }, 'backup'],
  [{ kind: 'snapshot', name: BACKUP, labels: EXPORTED }, 'backup'],
  [{ kind: 'snapshot', name: `${BACKUP}-kept` }, null],
  [{ name: BACKUP }, null],
  [{ kind: 'snapshot', labels: EXPORTED }, 'export'],
  [{ kind: 'snapshot', name: 'disk@export-01234567' }, null],
  [{ labels: EXPORTED }, null],
  [{ importer: 'n1' }, 'import'],
  [{ name: formatTemplateName('3') }, 'format'],
  [{ name: `${formatTemplateName('3')}-kept` }, null],
  [{ name: replayCloneName('3', 'n1') }, 'replay'],
  [{ labels: { [UNFINISHED_LABEL]: '7' } }, 'claim'],
  [{ labels: { [UNFINISHED_LABEL]: '6' } }, null],
])('%j is of the kind %s', (marks, kind) => {
  expect(temporaryKindOf({ id: 7, kind: 'volume', name: 'disk', ...marks })).toBe(kind);
});
