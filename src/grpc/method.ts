/** Describes a gRPC method: its path, streaming mode and codecs, whether generated or custom. */

/** Encodes and decodes a method's requests or responses. */
export interface Codec<Message> {
  encode(message: Message): Uint8Array;
  /** Whether encoded messages have `prefixBytes` free before them, for framing in place. */
  readonly reservesPrefix?: boolean;
  /** May throw any error if the bytes are not a valid message. */
  decode(bytes: Uint8Array): Message;
}

/** A method definition, shared by client and server. */
export interface Method<Request, Response> {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}
