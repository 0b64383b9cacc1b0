import { delimiter } from 'node:path';

/** A user's PATH, without the directories that `npm` adds for this checkout. */
export const USER_PATH = (process.env['PATH'] ?? '')
  .split(delimiter)
  .filter((folder) => !folder.endsWith('node_modules/.bin'));
