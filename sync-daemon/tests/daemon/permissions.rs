//! Every route and frame, with every kind of token.
