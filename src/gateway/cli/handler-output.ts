import { printDiagnostic, printResult } from '../../terminal/output.ts';

/** Where handlers put what they have to say. */
export interface CliOutput {
  /** The one result: JSON for programs, text for people. */
  result(json: unknown, text: string): void;
  /** A line for people, on standard error; silent with --json. */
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
