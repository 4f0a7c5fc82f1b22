/// Poise's version (Semantic Versioning 2.0.0).
public let poiseVersion = "0.5.0"
