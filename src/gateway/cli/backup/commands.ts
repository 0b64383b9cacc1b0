/** `archipelago backup`. Each command imports the engine only when it runs. */

import type { Command } from 'commander';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { confirmCommand } from './confirm.ts';
import { createCommand } from './create.ts';
import { changeKeyCommand, initCommand } from './init.ts';
import { listCommand } from './list.ts';
import { pruneCommand, removeCommand } from './remove.ts';
import { restoreCommand } from './restore.ts';
import { runsCommand } from './runs.ts';
import { serveCommand } from './serve.ts';
import { verifyCommand } from './verify.ts';

export function addBackupCommands(program: Command, session: CliSession): void {
  const backup = addGroup(
    program,
    'backup',
    'Back up volumes and objects to a directory or an S3 bucket, and restore them',
  );
  addLeaf(backup, session, initCommand());
  addLeaf(backup, session, createCommand());
  addLeaf(backup, session, listCommand());
  addLeaf(backup, session, runsCommand());
  addLeaf(backup, session, restoreCommand());
  addLeaf(backup, session, serveCommand());
  addLeaf(backup, session, confirmCommand());
  addLeaf(backup, session, verifyCommand());
  addLeaf(backup, session, removeCommand());
  addLeaf(backup, session, pruneCommand());
  addLeaf(backup, session, changeKeyCommand());
}
