#!/usr/bin/env node
/* `vlmc` is the same program. The first argument selects it, also when the launcher switches to another Node. */
process.argv.splice(2, 0, '_vlmc');
void import('./archipelago.js');
