/**
 * A reply writer for commands whose replies are discarded. It never copies values or allocates space for them.
 */
import { ReplyWriter } from './reply-writer.ts'

/** The methods that are not overridden write a short line each. The owner truncates the writer after each command. */
export class DiscardingWriter extends ReplyWriter {
  override bulk(): void {}
  override bulkText(): void {}
  override bulkUtf8(): void {}
  override raw(): void {}
  override expect(): void {}
  override integer(): void {}
  override integerDigits(): void {}
  override integerBig(): void {}
  override double(): void {}
  override doubleText(): void {}
  override nil(): void {}
  override array(): void {}
}
