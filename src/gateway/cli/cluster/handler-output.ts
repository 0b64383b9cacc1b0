import { printDiagnostic, printResult } from '../../../terminal/output.ts';

/** The output interface of the injected command handlers. */
export interface CliOutput {
  /** Prints the command's single result, as JSON or as text. */
  result(json: unknown, text: string): void;
  /** Prints a progress line on standard error; suppressed by --json. */
  note(line: string): void;
}

export function outputFor(asJson: boolean): CliOutput {
  return {
    result: (json, text) => printResult({ json, text }, asJson),
    note(line) {
      if (!asJson) printDiagnostic(line, 'info');
    },
  };
}
